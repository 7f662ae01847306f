package servers_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// mustCall runs an agent whose model makes one call of crm__a, which must succeed.
func mustCall(t testing.TB, runtime *psych.Runtime, version spec.Version) {
	t.Helper()
	got := harness.RunAgent(t, runtime, version)
	if len(got.Finished) != 1 {
		t.Fatalf("the Run made %d calls, and ended with %+v", len(got.Finished), got.End)
	}
	for _, call := range got.Finished {
		if call.Outcome != journal.OutcomeOK {
			t.Fatalf("the call ended with %+v", call)
		}
	}
}

func startCaller(t testing.TB) *psych.Runtime {
	caller := harness.ToolCaller(func(string) []string { return []string{"crm__a"} })
	return harness.Start(t, psych.Options{Model: psych.UseModel(caller), MCP: &psych.MCP{CatalogueTTL: time.Hour}})
}

// The server loses the session before the first request for a stream arrives, so that request gets the same 404 as from a
// server without a stream. The next call replaces the session, either after that response or before it.
func TestChangeStream_OpensAfterTheFirstSessionIsLost(t *testing.T) {
	t.Parallel()
	scenario := func(t testing.TB, refusesFirst bool) {
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("a", nil)))
		refuse := make(chan struct{})
		server.On(mcptest.Get, mcptest.Until(refuse).Then(mcptest.Status(http.StatusNotFound, "", "")).Once())
		runtime := startCaller(t)
		version := harness.Agent(t, nil, harness.ServerSpec(server))
		countTools(t, runtime, harness.Acme, version, "")
		server.WaitFor(mcptest.Get, 1)
		server.DropSessions()
		if refusesFirst {
			close(refuse)
			time.Sleep(100 * time.Millisecond) // fixes the order only in virtual time, but both orders must work
		}
		mustCall(t, runtime, version)

		server.WaitStreams(1)
		time.Sleep(2 * time.Second) // for the fetch that follows the opening of a stream
		countTools(t, runtime, harness.Acme, version, "")
		server.SetTools(harness.Tool("a", nil), harness.Tool("b", nil))
		server.NotifyToolsChanged()
		harness.Eventually(t, "the new tool is offered", func() bool { return countTools(t, runtime, harness.Acme, version, "") == 2 })
	}
	t.Run("refused first", func(t *testing.T) { harness.Virtual(t, func(t testing.TB) { scenario(t, true) }) })
	t.Run("replaced first", func(t *testing.T) { harness.Virtual(t, func(t testing.TB) { scenario(t, false) }) })
	t.Run("on a socket", func(t *testing.T) { scenario(t, true) })
}

// A server without a stream can still announce changes with the results of its calls.
func TestChangeStream_IsRequestedOncePerSessionIfTheServerHasNone(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusNotFound, http.StatusMethodNotAllowed} {
		harness.Virtual(t, func(t testing.TB) {
			announce := func(call mcptest.Call) mcptest.Result {
				call.Notify("notifications/tools/list_changed", "{}")
				return mcptest.Text("ok")
			}
			server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(harness.Tool("a", announce)))
			server.On(mcptest.Get, mcptest.Status(status, "", ""))
			runtime := startCaller(t)
			version := harness.Agent(t, nil, harness.ServerSpec(server))
			for sessions := 1; sessions <= 2; sessions++ {
				for range 5 {
					mustCall(t, runtime, version)
					time.Sleep(2 * time.Minute)
				}
				if got := len(server.Requests(mcptest.Get)); got != sessions {
					t.Errorf("status %d: %d sessions made %d requests for a stream", status, sessions, got)
				}
				server.DropSessions()
			}
		})
	}
}
