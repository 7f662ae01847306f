package bench_test

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// loopback allows connections to the benchmark's servers.
var loopback = egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}

var nopLogger = zap.NewNop()

// fixture is a pool with its connections and catalogs, wired as in the runtime but without Runs.
type fixture struct {
	system *actor.ActorSystem
	pool   *actor.PID
	egress *egress.Egress
	lists  mcpwire.ToolLists
	// dials and listings limit concurrent dials and tool list fetches. A nil limiter means no limit.
	dials, listings connection.Limiter
	crowd           fair.Crowd
}

func newFixture(t testing.TB, p peer) *fixture {
	t.Helper()
	logger := zap.NewNop()
	out, err := egress.New(egress.Options{Policy: loopback, RootCAs: p.roots})
	if err != nil {
		t.Fatal(err)
	}
	h := &fixture{
		system: supervise.NewSystem(logger), egress: out,
		dials:    fair.NewLimiter(fair.Dials, fair.DialsPerServer),
		listings: fair.NewLimiter(fair.Listings, fair.ListingsPerServer),
	}
	h.pool = h.system.Root.Spawn(pool.Props(pool.Deps{Logger: logger, MaxConnections: 20_000, Connection: func(key messages.PoolKey) *actor.Props {
		return connection.Props(key, connection.Deps{
			Logger: logger, Dialer: h, Dials: h.dials, Listings: h.listings,
			Catalog: func(source connection.Source) *actor.Props {
				return catalog.Props(catalog.Deps{Logger: logger, Source: source, Spread: h.crowd.Spread})
			},
		})
	}}))
	t.Cleanup(func() {
		if err := h.system.Root.StopFuture(h.pool).Wait(); err != nil {
			t.Error(err)
		}
		supervise.Shutdown(h.system)
		out.Close()
	})
	return h
}

// SessionState implements [connection.Dialer].
func (*fixture) SessionState(context.Context, toolcall.ConversationSession) toolcall.SessionState {
	return toolcall.SessionInUse
}

// Dial implements [connection.Dialer].
func (h *fixture) Dial(ctx context.Context, target *messages.Target) (connection.Session, error) {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		return nil, err
	}
	h.crowd.Join() // never released
	return mcpwire.Connect(ctx, mcpwire.Options{
		URL: key.URL(), Server: target.GetServer(), Client: h.egress.Client(key.Scope().Tenant),
		Calls: h.egress.CallClient(key.Scope().Tenant),
		Authorize: func(context.Context, string) (mcpwire.Token, error) {
			return mcpwire.Token{Value: secret.NewText("token")}, nil
		},
		MaxResponseBytes: h.egress.MaxResponseBytes, Lists: &h.lists, Logger: nopLogger,
	}, target.GetCredential())
}

func target(t testing.TB, tenant, url string) *messages.Target {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant}, url, messages.TransportHTTP, "identity")
	if err != nil {
		t.Fatal(err)
	}
	return &messages.Target{Key: key.Message(), Server: "s", Credential: "token"}
}

// catalogue returns a key's tools, connecting if necessary.
func (h *fixture) catalogue(t testing.TB, to *messages.Target) *messages.Snapshot {
	t.Helper()
	answer, err := h.system.Root.RequestFuture(h.pool,
		&messages.GetCatalogue{RequestId: "bench", Target: to}, time.Minute).Result()
	if err != nil {
		t.Fatal(err)
	}
	listed := answer.(*messages.Catalogue)
	if err := listed.GetFailure().Err(); err != nil {
		t.Fatal(err)
	}
	return listed.GetSnapshot()
}

// calls starts the given number of caller actors and returns the duration of every call. Each actor makes its
// calls in sequence; the last argument is the number of calls per actor.
func (h *fixture) calls(t testing.TB, to *messages.Target, callers, each int) []time.Duration {
	t.Helper()
	var done sync.WaitGroup
	took := make([][]time.Duration, callers)
	all := make([]*caller, callers)
	for i := range callers {
		all[i] = &caller{pool: h.pool, to: to, left: each, done: done.Done, name: fmt.Sprint(i)}
		done.Add(1)
		pid := h.system.Root.Spawn(supervise.Answering(zap.NewNop(), nil,
			func(*supervise.Ledger) supervise.Answerer { return all[i] }))
		defer h.system.Root.Stop(pid)
	}
	done.Wait()
	var flat []time.Duration
	for i, one := range all {
		if one.failed != nil {
			t.Fatal(one.failed)
		}
		took[i] = one.took
		flat = append(flat, took[i]...)
	}
	return flat
}

// caller is an actor that calls a tool again as soon as it has the response, like a busy Run. It is spawned in
// the same way as a Run.
type caller struct {
	pool   *actor.PID
	to     *messages.Target
	name   string
	left   int
	done   func()
	began  time.Time
	took   []time.Duration
	failed error
}

// Receive implements [actor.Actor].
func (c *caller) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		c.took = make([]time.Duration, 0, c.left)
		c.call(ctx)
	case *messages.CallDone:
		c.took = append(c.took, time.Since(c.began))
		c.failed = message.GetFailure().Err()
		if text := message.GetResult().GetText(); c.failed == nil && text != "ok" {
			c.failed = fmt.Errorf("a call was answered with %q", text)
		}
		if c.failed != nil || c.left == 0 {
			c.done()
			return
		}
		c.call(ctx)
	}
}

// End implements [supervise.Answerer]. A caller receives no requests.
func (*caller) End(actor.Context) {}

func (c *caller) call(ctx actor.Context) {
	c.left--
	c.began = time.Now()
	ctx.Request(c.pool, &messages.CallTool{CallId: c.name, Target: c.to, Tool: "echo", Arguments: []byte(`{"text":"hello"}`)})
}
