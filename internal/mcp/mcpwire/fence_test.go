package mcpwire_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/peertest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

var errFenced = failure.New(failure.KindMcpServerUnreachable, "the node has lost its lease", messages.ErrOwnFault)

// nodeLease is the lease of a node, which expires during the next wait once it is doomed.
type nodeLease struct{ doomed, expired atomic.Bool }

func (l *nodeLease) wait() { l.expired.Store(l.doomed.Load()) }

func (l *nodeLease) authorize(context.Context, string) (mcpwire.Token, error) {
	l.wait()
	return mcpwire.Token{}, nil
}

func (l *nodeLease) guard(ctx context.Context) context.Context {
	return toolcall.WithFence(ctx, func() error {
		if l.expired.Load() {
			return errFenced
		}
		return nil
	})
}

// expectFenceIsChecked makes a call during which the lease expires, and then one with a valid lease. Only the second may be
// executed. executed returns the number of calls that were.
func (l *nodeLease) expectFenceIsChecked(t *testing.T, s *mcpwire.Session, call *messages.CallTool, executed func() int) {
	t.Helper()
	l.doomed.Store(true)
	_, err := s.CallTool(l.guard(t.Context()), call)
	if !errors.Is(err, errFenced) || maybeRan(err) || executed() != 0 {
		t.Fatalf("after the lease expired, the server executed %d calls and the error is %v", executed(), err)
	}
	l.doomed.Store(false)
	l.expired.Store(false)
	if _, err := s.CallTool(l.guard(t.Context()), call); err != nil || executed() != 1 {
		t.Fatalf("with a lease, the server executed %d calls and the error is %v", executed(), err)
	}
}

// newPayServer returns a server with the tool pay, and a function that counts its executions.
func newPayServer(t *testing.T, options ...mcptest.Option) (*mcptest.Server, func() int) {
	var executions atomic.Int32
	pay := mcptest.Tool{Name: "pay", Call: func(context.Context, mcptest.Call) mcptest.Result {
		executions.Add(1)
		return mcptest.Text("paid")
	}}
	return mcptest.NewServer(t, append(options, mcptest.Tools(pay))...), func() int { return int(executions.Load()) }
}

func connectWith(t *testing.T, o mcpwire.Options) *mcpwire.Session {
	t.Helper()
	s, err := mcpwire.Connect(t.Context(), o, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func TestFence_IsCheckedAfterTheCredential(t *testing.T) {
	for name, test := range map[string]struct {
		revision  mcptest.Option
		transport messages.Transport
	}{
		"2026-07-28": {mcptest.Modern(), messages.TransportHTTP},
		"2025-11-25": {mcptest.Legacy("2025-11-25"), messages.TransportHTTP},
		"HTTP+SSE":   {mcptest.HTTPSSE(), messages.TransportSSE},
	} {
		t.Run(name, func(t *testing.T) {
			server, executed := newPayServer(t, test.revision)
			lease := &nodeLease{}
			o := options(t, server.URL())
			o.Transport = test.transport
			o.Authorize = lease.authorize
			lease.expectFenceIsChecked(t, connectWith(t, o), &messages.CallTool{Tool: "pay"}, executed)
		})
	}
	t.Run("A2A", func(t *testing.T) {
		var tasks atomic.Int32
		server := nettest.NewServer(t, peertest.Handler(func(context.Context, string) string {
			tasks.Add(1)
			return "done"
		}))
		t.Cleanup(server.Close)
		lease := &nodeLease{}
		o := options(t, server.URL)
		o.Transport = messages.TransportA2A
		o.Authorize = lease.authorize
		call := &messages.CallTool{Tool: toolcall.PeerTool, Arguments: []byte(`{"task":"pay"}`)}
		lease.expectFenceIsChecked(t, connectWith(t, o), call, func() int { return int(tasks.Load()) })
	})
}

// The lease expires while the call waits for its TCP connection.
func TestFence_IsCheckedAfterTheDial(t *testing.T) {
	for name, usesHTTP2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2": true} {
		t.Run(name, func(t *testing.T) {
			var executions atomic.Int32
			server := httptest.NewUnstartedServer(nil)
			p := newPeer(t, "2026-07-28")
			p.handle("pay", func(w http.ResponseWriter, r *request) {
				executions.Add(1)
				respond(w, r, okResult)
			})
			server.Config.Handler = p
			server.EnableHTTP2 = usesHTTP2
			server.StartTLS()
			t.Cleanup(server.Close)
			lease := &nodeLease{}
			transport := server.Client().Transport.(*http.Transport)
			transport.DisableKeepAlives = true
			transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				lease.wait()
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			s := connectWith(t, mcpwire.Options{URL: server.URL, Client: server.Client()})
			lease.expectFenceIsChecked(t, s, &messages.CallTool{Tool: "pay"}, func() int { return int(executions.Load()) })
		})
	}
}

func TestFence_IsCheckedAfterARedirect(t *testing.T) {
	server, executed := newPayServer(t, mcptest.Modern())
	lease := &nodeLease{}
	s := connectWith(t, options(t, server.URL()))
	slowRedirect := mcptest.Do("wait", func(*mcptest.Exchange) { lease.wait() }).Then(mcptest.Redirect(http.StatusTemporaryRedirect, server.URL()))
	server.On(mcptest.CallOf("pay"), slowRedirect.Once())
	lease.expectFenceIsChecked(t, s, &messages.CallTool{Tool: "pay"}, executed)
}

// The server has started the write, whose outcome would be unknown if the node abandoned it.
func TestFence_PermitsLaterRounds(t *testing.T) {
	p := newPeer(t, "2026-07-28")
	lease := &nodeLease{}
	p.handle("pay", func(w http.ResponseWriter, r *request) {
		if lease.expired.CompareAndSwap(false, true) {
			withState("started")(w, r)
			return
		}
		respond(w, r, okResult)
	})
	if _, err := connect(t, p).CallTool(lease.guard(t.Context()), &messages.CallTool{Tool: "pay"}); err != nil {
		t.Error(err)
	}
}
