package servers_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// silentServer returns a server that never announces a change.
func silentServer(t testing.TB, options ...mcptest.Option) *mcptest.Server {
	return mcptest.NewServer(t, append([]mcptest.Option{mcptest.WithoutListChanged(), mcptest.Cache(time.Hour, "private"), mcptest.Tools(harness.Tool("a", nil))}, options...)...)
}

func countTools(t testing.TB, runtime *psych.Runtime, scope messages.Scope, version spec.Version, session string) int {
	t.Helper()
	found, err := bridge.Engine(runtime).Offer(t.Context(), scope, version, psych.Client{Session: session}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return len(found.Shown)
}

func TestRefresh_ReplacesCachedListsOfTheScopeOnly(t *testing.T) {
	for _, session := range []spec.Session{"", spec.SessionRun} {
		harness.Virtual(t, func(t testing.TB) {
			server, runtime := silentServer(t, mcptest.Legacy("2025-11-25")), harness.Start(t, psych.Options{MCP: &psych.MCP{}})
			version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Session: session})
			scopes := []messages.Scope{harness.Acme, {Tenant: "acme", Principal: "bob"}, {Tenant: "globex", Principal: "ann"}}
			check := func(want ...int) {
				t.Helper()
				for i, scope := range scopes {
					if got := countTools(t, runtime, scope, version, "client"); got != want[i] {
						t.Errorf("session %q: %s has %d tools, want %d", session, scope, got, want[i])
					}
				}
			}
			check(1, 1, 1)
			server.SetTools(harness.Tool("a", nil), harness.Tool("b", nil))
			check(1, 1, 1)
			if count, err := runtime.Refresh(t.Context(), harness.Acme, server.URL()); count != 1 || err != nil {
				t.Fatal(count, err)
			}
			check(2, 1, 1)
			if count, err := runtime.Refresh(t.Context(), messages.Scope{Tenant: "acme"}, ""); count != 2 || err != nil {
				t.Fatal(count, err)
			}
			check(2, 2, 1)
			if session == "" && len(server.Requests("initialize")) != len(scopes) {
				t.Error("a refresh opened a new session")
			}
			server.Stop()
			if count, err := runtime.Refresh(t.Context(), harness.Acme, ""); count != 0 || failure.KindOf(err) != failure.KindMcpServerUnreachable {
				t.Errorf("with the server down: %d, %v", count, err)
			}
		})
	}
}

func TestProbe_ListsOncePerCall(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server, runtime := silentServer(t), harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		for want := 1; want <= 2; want++ {
			found, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()})
			if lists := len(server.Requests("tools/list")); err != nil || len(found.Tools) != want || lists != want {
				t.Fatalf("probe %d: %d tools after %d lists, error %v", want, len(found.Tools), lists, err)
			}
			server.SetTools(harness.Tool("a", nil), harness.Tool("b", nil))
		}
	})
}
