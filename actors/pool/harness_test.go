package pool_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// lostResponse is the error of a call that was sent and got no response.
type lostResponse struct{ error }

func (lostResponse) Sent() bool { return true }

func (lostResponse) Kind() failure.Kind { return failure.KindMcpServerUnreachable }

func (l lostResponse) Unwrap() error { return l.error }

// server is the fake MCP server behind all sessions of a test.
type server struct {
	mu       sync.Mutex
	dials    []string
	sessions []*session
	// dialErr, if not nil, fails every dial.
	dialErr error
	// stall, if not nil, blocks dials until it is closed.
	stall chan struct{}
	// slow, if not nil, blocks listings until it is closed.
	slow chan struct{}
	// listErr, if not nil, fails every listing.
	listErr error
	// previousEtag is the argument of the latest listing.
	previousEtag string
	// list, if not nil, is called for each listing, which fails with its error.
	list func(ctx context.Context, of *session) error
	// call handles tool calls. If it is nil, they succeed immediately.
	call func(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error)
}

func (*server) SessionState(context.Context, toolcall.ConversationSession) toolcall.SessionState {
	return toolcall.SessionInUse
}

func (s *server) Dial(ctx context.Context, target *messages.Target) (connection.Session, error) {
	s.mu.Lock()
	stall := s.stall
	s.mu.Unlock()
	if stall != nil {
		select {
		case <-stall:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dials = append(s.dials, target.GetKey().GetTenant())
	if s.dialErr != nil {
		return nil, s.dialErr
	}
	opened := &session{server: s, tenant: target.GetKey().GetTenant()}
	opened.lost, opened.lose = context.WithCancel(context.Background())
	s.sessions = append(s.sessions, opened)
	return opened, nil
}

func (s *server) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// open counts the sessions that were dialed and not closed.
func (s *server) open() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	open := 0
	for _, one := range s.sessions {
		if one.closes == 0 {
			open++
		}
		if one.closes > 1 {
			panic("a session was closed twice")
		}
	}
	return open
}

type session struct {
	server *server
	tenant string
	lost   context.Context
	// lose ends the session from the server's side.
	lose   context.CancelFunc
	closes int
}

func (*session) ProtocolVersion() string { return "2026-07-28" }

func (*session) Instructions() string { return "" }

func (s *session) ListTools(ctx context.Context, _, previousEtag string) (*messages.Listing, error) {
	s.server.mu.Lock()
	s.server.previousEtag = previousEtag
	slow := s.server.slow
	list := s.server.list
	s.server.mu.Unlock()
	if list != nil {
		if err := list(ctx, s); err != nil {
			return nil, err
		}
	}
	if slow != nil {
		select {
		case <-slow:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	if s.server.listErr != nil {
		return nil, s.server.listErr
	}
	return &messages.Listing{Etag: s.tenant, Tools: []*messages.Tool{{Name: "of-" + s.tenant}}}, nil
}

func (s *session) CallTool(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
	s.server.mu.Lock()
	play := s.server.call
	s.server.mu.Unlock()
	if call.GetTarget().GetKey().GetTenant() != s.tenant {
		panic("a call of another tenant")
	}
	if play == nil {
		return &messages.ToolResult{Text: s.tenant}, nil
	}
	return play(ctx, call)
}

func (*session) Watch(ctx context.Context, _ string, opened, _ func()) (bool, error) {
	opened()
	<-ctx.Done()
	return true, ctx.Err()
}

func (s *session) Lost() context.Context { return s.lost }

func (s *session) Close() {
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.closes++
}

// harness is a pool with real connections and catalogs, and a fake server.
type harness struct {
	system *actor.ActorSystem
	pool   *actor.PID
	server *server
}

func withPool(t *testing.T, change func(*pool.Deps, *connection.Deps, *catalog.Deps), test func(t *testing.T, h *harness)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		logger := zap.NewNop()
		h := &harness{system: supervise.NewSystem(logger), server: &server{}}
		pools := pool.Deps{Logger: logger}
		connections := connection.Deps{Dialer: h.server, Logger: logger}
		catalogs := catalog.Deps{Logger: logger}
		if change != nil {
			change(&pools, &connections, &catalogs)
		}
		connections.Catalog = func(source connection.Source) *actor.Props {
			own := catalogs
			own.Source = source
			return catalog.Props(own)
		}
		pools.Connection = func(key messages.PoolKey) *actor.Props { return connection.Props(key, connections) }
		h.pool = h.system.Root.Spawn(pool.Props(pools))
		test(t, h)
		if err := h.system.Root.StopFuture(h.pool).Wait(); err != nil {
			t.Errorf("the pool does not stop: %v", err)
		}
		synctest.Wait()
		if open := h.server.open(); open != 0 {
			t.Errorf("%d sessions are open after the end", open)
		}
		supervise.Shutdown(h.system)
	})
}

func target(t testing.TB, tenant string) *messages.Target {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	return &messages.Target{Key: key.Message(), Server: "crm"}
}

func ask[A any](t testing.TB, h *harness, req any) A {
	t.Helper()
	answer, err := h.system.Root.RequestFuture(h.pool, req, 10*time.Minute).Result()
	if err != nil {
		t.Fatalf("%T got no response: %v", req, err)
	}
	typed, ok := answer.(A)
	if !ok {
		t.Fatalf("%T got a response of type %T", req, answer)
	}
	return typed
}
