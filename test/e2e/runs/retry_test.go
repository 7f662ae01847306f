package runs_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// newCountingServer returns a server with a read tool and a write tool, and their call counts.
func newCountingServer(t *testing.T, options ...mcptest.Option) (server *mcptest.Server, reads, writes *atomic.Int32) {
	reads, writes = &atomic.Int32{}, &atomic.Int32{}
	write := mcptest.Tool{Name: "write", Annotations: `{"destructiveHint":false}`}
	write.Call = harness.Tool("write", func(mcptest.Call) mcptest.Result { writes.Add(1); return mcptest.Text("written") }).Call
	return mcptest.NewServer(t, append(options, mcptest.Tools(write, harness.Tool("read", func(mcptest.Call) mcptest.Result {
		reads.Add(1)
		return mcptest.Text("read")
	})))...), reads, writes
}

// A call that may have run is retried only if annotations are trusted and mark it as safe. A call that the
// server reports as unprocessed is retried transparently.
func TestCall_NotRetriedIfItMayHaveRun(t *testing.T) {
	t.Parallel()
	protocols := map[string][]mcptest.Option{
		"HTTP/1.1": {}, "HTTP/2": {mcptest.TLS()}, "HTTP/1.1, 2025-11-25": {mcptest.Legacy("2025-11-25")},
		"HTTP/2, 2025-11-25": {mcptest.Legacy("2025-11-25"), mcptest.TLS()},
	}
	ran, untouched := true, false
	for _, c := range []struct {
		loses mcptest.Behaviour
		ran   bool
	}{
		{mcptest.Execute().Then(mcptest.Reset()).Named("a reset before the headers"), ran},
		{mcptest.Execute().Then(mcptest.Close()).Named("a close before the headers"), ran},
		{mcptest.CutHalfway(), ran},
		{mcptest.ResetHalfway(), ran},
		{mcptest.CutEvent(), ran},
		{mcptest.Execute().Then(mcptest.Status(500, "", "")).Named("500"), ran},
		{mcptest.Execute().Then(mcptest.Status(502, "text/html", "<p>")).Named("502"), ran},
		{mcptest.Execute().Then(mcptest.Status(503, "", "")).Named("503"), ran},
		{mcptest.Execute().Then(mcptest.Status(504, "", "")).Named("504"), ran},
		{mcptest.Execute().Then(mcptest.BreakConnection()).Named("a broken connection"), ran},
		{mcptest.Execute().Then(mcptest.GoAway(true), mcptest.Reset()).Named("GOAWAY, then a reset"), ran},
		{mcptest.Execute().Then(mcptest.GoAway(true), mcptest.BreakConnection()).Named("GOAWAY, then a broken connection"), ran},
		{mcptest.GoAway(false), untouched},
		{mcptest.RefuseStream(), untouched},
	} {
		for protocol, options := range protocols {
			if !strings.HasPrefix(protocol, "HTTP/2") && (c.ran == untouched || strings.HasPrefix(c.loses.String(), "GOAWAY")) {
				continue
			}
			for _, trusted := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s over %s, trusted %v", c.loses, protocol, trusted), func(t *testing.T) {
					t.Parallel()
					server, reads, writes := newCountingServer(t, options...)
					server.On(mcptest.CallOf("read"), c.loses.Once())
					server.On(mcptest.CallOf("write"), c.loses.Once())
					runtime := harness.Start(t, psych.Options{
						MCP: &psych.MCP{}, RootCAs: mcptest.RootCAs(), Approvals: harness.NoApprovals, TrustAnnotations: trusted,
						Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("read", "crm__read", `{}`)), harness.Ask(harness.Call("write", "crm__write", `{}`)), harness.Say("done"))),
					})
					got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server)))
					for id, times := range map[string]int32{"read": reads.Load(), "write": writes.Load()} {
						outcome, want, runs := got.Finished[id], journal.OutcomeUnknown, int32(1)
						if c.ran == untouched {
							want = journal.OutcomeOK
						} else if trusted && id == "read" {
							want, runs = journal.OutcomeOK, 2
						}
						if outcome.Outcome != want || times != runs {
							t.Errorf("the %s ended %+v and ran %d times; want %s and %d", id, outcome, times, want, runs)
						}
						if want == journal.OutcomeUnknown && (outcome.Error.Kind != failure.KindOutcomeUnknown || !strings.Contains(outcome.Result, "verify before repeating it")) {
							t.Errorf("of the %s the model reads %q", id, outcome.Result)
						}
					}
					for _, one := range server.Requests(mcptest.Any) {
						for _, header := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
							if one.Header.Get(header) != "" {
								t.Errorf("%s came with %s", one.Method, header)
							}
						}
						if (one.Proto == "HTTP/2.0") != strings.HasPrefix(protocol, "HTTP/2") {
							t.Errorf("%s came over %s", one.Method, one.Proto)
						}
					}
				})
			}
		}
	}
}

func TestCall_SucceedsAfterIdleConnectionCloses(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		options []mcptest.Option
		before  func(*mcptest.Server)
	}{
		"HTTP/1.1": {nil, (*mcptest.Server).CloseIdle},
		"GOAWAY": {[]mcptest.Option{mcptest.TLS()}, func(s *mcptest.Server) {
			s.On("tools/call", mcptest.GoAway(true).Once())
		}},
		"Connection: close": {nil, func(s *mcptest.Server) { s.On("tools/call", mcptest.Header("Connection", "close").Once()) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, _, writes := newCountingServer(t, test.options...)
			runtime := harness.Start(t, psych.Options{
				MCP: &psych.MCP{}, RootCAs: mcptest.RootCAs(), Approvals: harness.NoApprovals,
				Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("write", "crm__write", `{}`)), harness.Say("done"))),
			})
			version := harness.Agent(t, nil, harness.ServerSpec(server))
			for n := range 4 {
				got := harness.RunAgent(t, runtime, version)
				if outcome := got.Finished["write"]; outcome.Outcome != journal.OutcomeOK || writes.Load() != int32(n+1) {
					t.Fatalf("call %d ended %+v and the tool ran %d times", n+1, outcome, writes.Load())
				}
				test.before(server)
				// Let the close arrive while the connection is idle. This test is about real sockets and HTTP/2, and
				// the client has no event for noticing the close.
				time.Sleep(100 * time.Millisecond)
			}
			if connections := len(connectionsOf(server, "tools/call")); connections < 2 {
				t.Errorf("all calls came on %d connection", connections)
			}
		})
	}
}

// connectionsOf returns the client addresses of the matching requests.
func connectionsOf(server *mcptest.Server, what string) map[string]bool {
	from := map[string]bool{}
	for _, one := range server.Requests(what) {
		from[one.From] = true
	}
	return from
}

// No call, stream, listing or session deletion follows a redirect, so no token, session ID or argument can
// leak.
func TestRequest_NeverFollowsRedirect(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]mcptest.Option{
		"http": {mcptest.Legacy("2025-11-25")}, "https": {mcptest.Legacy("2025-06-18"), mcptest.TLS()}, "2026-07-28": {mcptest.Modern()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			foreign := mcptest.NewHost(t, nil)
			server := mcptest.NewServer(t, append(options, mcptest.Tools(harness.Tool("find", nil), harness.Tool("bad", nil)))...)
			runtime := harness.Start(t, psych.Options{
				MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "hush"}}}, RootCAs: mcptest.RootCAs(),
				Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("bad", "crm__bad", `{}`), harness.Call("find", "crm__find", `{}`)), harness.Say("done"))),
			})
			definition := harness.ServerSpec(server)
			definition.Credential = "key"
			version := harness.Agent(t, nil, definition)
			port := foreign.URL()[strings.LastIndex(foreign.URL(), ":"):]
			ended := 0
			for _, status := range []int{301, 302, 303, 307, 308} {
				for where, location := range map[string]string{
					"another port": foreign.URL() + "/mcp", "another host": "http://localhost" + port, "no scheme": "//127.0.0.1" + port,
					"a sub-domain": "http://api.localhost" + port, "another scheme": strings.NewReplacer("https:", "http:", "http:", "https:").Replace(server.URL()),
					"a user": strings.Replace(server.URL(), "://", "://user:pw@", 1), "itself": server.URL(), "its own path": "/mcp", "a script": "javascript:alert(1)",
					"metadata": "http://169.254.169.254/latest/", "nowhere": "", "a loop": server.URL() + "?again",
				} {
					if status != http.StatusTemporaryRedirect && !slices.Contains([]string{"another port", "a user", "its own path"}, where) {
						continue
					}
					odd := mcptest.Redirect(status, location)
					server.On(mcptest.CallOf("bad"), odd)
					server.On(mcptest.Get, odd)
					server.On(mcptest.Delete, odd)
					server.On("subscriptions/listen", odd)
					got := harness.RunAgent(t, runtime, version)
					if got.End.State != journal.StateCompleted || got.Finished["bad"].Outcome != journal.OutcomeError || got.Finished["find"].Outcome != journal.OutcomeOK {
						t.Errorf("%d to %s: the Run ended %+v, its calls %+v", status, where, got.End, got.Finished)
					}
					if strings.Contains(got.Finished["bad"].Result, "hush") || strings.Contains(got.Finished["bad"].Result, "pw@") {
						t.Errorf("%d to %s: the model reads %q", status, where, got.Finished["bad"].Result)
					}
					if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
						t.Fatal(err)
					}
					if ended++; name != "2026-07-28" {
						server.WaitFor(mcptest.Delete, ended)
					}
				}
			}
			for _, what := range []string{"server/discover", "initialize", "tools/list"} {
				server.On(what, mcptest.Redirect(http.StatusTemporaryRedirect, foreign.URL()))
				_, err := runtime.Probe(t.Context(), messages.Scope{Tenant: "other-" + strings.ReplaceAll(what, "/", "-")}, psych.ProbeTarget{URL: server.URL()})
				old := name != "2026-07-28" // initialize is sent however it responds to server/discover
				if asked := old == (what == "initialize") || what == "tools/list"; err == nil && asked {
					t.Errorf("%s was redirected and the probe went well", what)
				}
				server.On(what)
			}
			if strayed := foreign.Requests(); len(strayed) > 0 {
				t.Errorf("%d requests followed a redirect, such as %s %s under %v", len(strayed), strayed[0].HTTPMethod, strayed[0].Path, strayed[0].Header)
			}
		})
	}
}
