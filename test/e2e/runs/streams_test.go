package runs_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// notificationStreams holds the request that opens the notification stream in each protocol revision.
var notificationStreams = map[string]struct {
	revision mcptest.Option
	what     string
}{
	"2026-07-28": {mcptest.Modern(), "subscriptions/listen"},
	"2025-11-25": {mcptest.Legacy("2025-11-25"), mcptest.Get},
	"2025-03-26": {mcptest.Legacy("2025-03-26"), mcptest.Get},
}

// fleet is a set of one-tool servers, a Spec that lists them, and a runtime whose model calls them all in one
// turn.
type fleet struct {
	servers []*mcptest.Server
	runtime *psych.Runtime
	version spec.Version
}

func newFleet(t testing.TB, n int, ttl time.Duration, options ...mcptest.Option) *fleet {
	t.Helper()
	c := &fleet{}
	var definitions []spec.Server
	var calls []model.ToolCall
	for i := range n {
		server := mcptest.NewServer(t, append(options, mcptest.Tools(harness.Tool("find", nil)), mcptest.Cache(ttl, "private"))...)
		one := harness.ServerSpec(server)
		one.Name = fmt.Sprint("s", i)
		c.servers, definitions = append(c.servers, server), append(definitions, one)
		calls = append(calls, harness.Call(one.Name, one.Name+"__find", `{}`))
	}
	c.runtime = harness.Start(t, psych.Options{
		Model: psych.UseModel(harness.Play(harness.Ask(calls...), harness.Say("done"))), MCP: &psych.MCP{ConnectTimeout: time.Hour, CatalogueTTL: ttl},
	})
	c.version = harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = 20 * time.Second }, definitions...)
	return c
}

// checkCalls checks that a Run can call every server's tool.
func (c *fleet) checkCalls(t testing.TB) {
	t.Helper()
	got := harness.RunAgent(t, c.runtime, c.version)
	for id, outcome := range got.Finished {
		if outcome.Outcome != journal.OutcomeOK {
			t.Errorf("the call of %s ended %+v", id, outcome)
		}
	}
	if len(got.Finished) != len(c.servers) || got.End.State != journal.StateCompleted {
		t.Errorf("%d calls were made, and the Run ended %+v", len(got.Finished), got.End)
	}
}

// addTools gives each server a second tool without sending a notification.
func (c *fleet) addTools() {
	for _, server := range c.servers {
		server.SetTools(harness.Tool("find", nil), harness.Tool("more", nil))
	}
}

// awaitNewTools waits until the runtime lists the added tools.
func (c *fleet) awaitNewTools(t testing.TB, between func()) {
	t.Helper()
	harness.WaitFor(t, func() bool {
		between()
		shown, err := c.runtime.Tools(t.Context(), harness.Acme, c.version)
		return err == nil && len(shown.Tools) == 2*len(c.servers)
	})
	connections, err := reportedConnections(t, c.runtime)
	if err != nil || len(connections) != len(c.servers) {
		t.Errorf("there are %d connections (%v)", len(connections), err)
	}
	for _, one := range connections {
		if one.State != "ready" || one.Restarts != 0 || one.Breaker != "closed" {
			t.Errorf("a connection is %+v", one)
		}
	}
	for i, server := range c.servers {
		if opened := len(server.Requests("initialize")); opened > 1 {
			t.Errorf("server %d opened %d sessions", i, opened)
		}
	}
}

// The notification stream is optional. One that hangs, stays silent or is rejected delays no Run; changes are
// then seen when the tool list expires.
func TestStream_FailureLosesOnlyNotifications(t *testing.T) {
	t.Parallel()
	odd := []mcptest.Behaviour{
		mcptest.Hang(), mcptest.HangAfterHeaders("text/event-stream"), mcptest.Drip("text/event-stream", time.Millisecond),
		mcptest.Headers(200, "").Then(mcptest.Hang()), mcptest.Accepted(), mcptest.Body("text/html", "<p>"),
		mcptest.Status(405, "", ""), mcptest.Status(404, "", ""), mcptest.Status(502, "text/event-stream", "data: x\n\n"),
		mcptest.TooMany("1"), mcptest.Reset(), mcptest.Events("").Then(mcptest.End()),
		mcptest.Events("data: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/subscriptions/acknowledged\",\"params\":{\"notifications\":{}}}\n\n"),
	}
	for name, w := range notificationStreams {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				c := newFleet(t, len(odd), time.Second, w.revision)
				for i, server := range c.servers {
					server.On(w.what, odd[i])
				}
				c.checkCalls(t)
				c.addTools()
				c.awaitNewTools(t, func() {})
				for i, server := range c.servers {
					if streams := len(server.Requests(w.what)); streams > 20 { // backoff of up to 1, 2 and 4 s, and HTTP clients retry a GET
						t.Errorf("%s: the stream was requested %d times", odd[i], streams)
					}
				}
			})
		})
	}
}

// A closed stream is reopened and the tools are listed again, so changes in the gap are seen. Calls continue
// meanwhile, in the same session.
func TestStream_ReconnectRefreshesTools(t *testing.T) {
	t.Parallel()
	ends := []struct {
		by   func(*mcptest.Server)
		next mcptest.Behaviour // the response to the first attempt to reopen it
	}{
		{(*mcptest.Server).CloseStreams, mcptest.Ordinary()},
		{(*mcptest.Server).BreakStreams, mcptest.Ordinary()},
		{(*mcptest.Server).CloseStreams, mcptest.Status(502, "text/event-stream", "")},
		{(*mcptest.Server).CloseStreams, mcptest.TooMany("1")},
		{(*mcptest.Server).BreakStreams, mcptest.Status(400, "text/plain", "session already exists")},
		{(*mcptest.Server).BreakStreams, mcptest.Events("event: ping\ndata\n\n").Then(mcptest.End())},
		{(*mcptest.Server).BreakStreams, mcptest.Reset()},
	}
	for name, w := range notificationStreams {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newFleet(t, len(ends), time.Hour, w.revision)
			c.checkCalls(t)
			for i, server := range c.servers {
				server.WaitStreams(1)
				server.On(w.what, ends[i].next.Once())
			}
			c.addTools()
			for i, server := range c.servers {
				ends[i].by(server)
			}
			c.awaitNewTools(t, func() { c.checkCalls(t) })
			for i, server := range c.servers {
				server.WaitStreams(1)
				if streams := len(server.Requests(w.what)); streams > 20 {
					t.Errorf("%s: the stream was requested %d times", ends[i].next, streams)
				}
			}
		})
	}
}

func TestProbe_TimesOutOnSilentServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		listener, err := nettest.NetworkOf(t).Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		var accepting sync.WaitGroup
		accepting.Go(func() {
			var open []net.Conn
			for {
				one, err := listener.Accept()
				if err != nil {
					break
				}
				open = append(open, one)
			}
			for _, one := range open {
				_ = one.Close()
			}
		})
		t.Cleanup(accepting.Wait)
		t.Cleanup(func() { _ = listener.Close() })
		mute := "http://" + listener.Addr().String()
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{ConnectTimeout: 300 * time.Millisecond}})
		targets := map[string]psych.ProbeTarget{
			"nothing at all": {URL: mute + "/mcp"}, "nothing at all on a stream": {URL: mute + "/sse", Transport: messages.TransportSSE},
			"no TLS": {URL: strings.Replace(mute, "http", "https", 1) + "/mcp"},
		}
		for _, odd := range []mcptest.Behaviour{
			mcptest.Hang(), mcptest.HangAfterHeaders("text/event-stream"), mcptest.Drip("text/event-stream", time.Millisecond),
			mcptest.Headers(500, "").Then(mcptest.Hang()).Named("an error's headers, then nothing"),
		} {
			for name, revision := range map[string]mcptest.Option{"sse": mcptest.HTTPSSE(), "http": mcptest.Modern(), "old": mcptest.Legacy("2025-06-18")} {
				server := mcptest.NewServer(t, revision)
				server.On(mcptest.Any, odd)
				target := psych.ProbeTarget{URL: server.URL()}
				if name == "sse" {
					target.Transport = messages.TransportSSE
				}
				targets[name+" "+odd.String()] = target
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var probing sync.WaitGroup
		for name, target := range targets {
			probing.Go(func() {
				if _, err := runtime.Probe(ctx, harness.Acme, target); failure.KindOf(err) != failure.KindMcpServerUnreachable || ctx.Err() != nil {
					t.Errorf("%s: %s: %v", name, failure.KindOf(err), err)
				}
			})
		}
		probing.Wait()
	})
}

// If a tool adds other tools and sends a notification before its result, they are offered in the next turn.
func TestRun_OffersToolsAddedByCallInNextTurn(t *testing.T) {
	t.Parallel()
	for name, w := range notificationStreams {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				var server *mcptest.Server
				bootstrap := harness.Tool("bootstrap", func(c mcptest.Call) mcptest.Result {
					var all []mcptest.Tool
					for i := range 80 {
						all = append(all, harness.Tool("made"+strings.Repeat("x", i), func(mcptest.Call) mcptest.Result { return mcptest.Text("made") }))
					}
					server.SetTools(append(all, harness.Tool("bootstrap", nil))...)
					if w.what == mcptest.Get {
						c.Notify("notifications/tools/list_changed", "{}") // ahead of the reply, on its own stream
						return mcptest.Text("ready")
					}
					lists := len(server.Requests("tools/list"))
					server.NotifyToolsChanged()
					for len(server.Requests("tools/list")) == lists {
						time.Sleep(time.Millisecond)
					}
					return mcptest.Text("ready")
				})
				server = mcptest.NewServer(t, w.revision, mcptest.Tools(bootstrap), mcptest.Cache(time.Hour, "private"))
				port := harness.Play(harness.Ask(harness.Call("a", "crm__bootstrap", `{}`)), harness.Ask(harness.Call("b", "crm__madexxx", `{}`)), harness.Say("done"))
				port.Before = func(turn int) {
					if turn == 0 {
						server.WaitStreams(1)
					}
				}
				runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{BudgetChars: 1 << 20, CatalogueTTL: time.Hour}})
				got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server)))
				if len(got.Turns) < 2 || len(got.Turns[0].Tools) != 1 || len(got.Turns[1].Tools) != 81 || got.Finished["b"].Result != "made" {
					t.Errorf("the Run had the turns %d and the call %+v", len(got.Turns), got.Finished["b"])
				}
			})
		})
	}
}
