package servers_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestMissingSession_WarnsOnlyIfLegacyProtocolMayHelp(t *testing.T) {
	t.Parallel()
	dual := mcptest.Dual("2025-11-25")
	const conversation = spec.SessionConversation
	for name, c := range map[string]struct {
		revision mcptest.Option
		server   spec.Server
		warns    bool
	}{
		"conversation":               {dual, spec.Server{Session: conversation}, true},
		"run":                        {mcptest.Modern(), spec.Server{Session: spec.SessionRun}, true},
		"with resources and allow":   {dual, spec.Server{Session: conversation, Resources: true, Allow: []string{"id"}}, true},
		"shared":                     {dual, spec.Server{}, false},
		"2025":                       {mcptest.Legacy("2025-11-25"), spec.Server{Session: conversation}, false},
		"HTTP+SSE":                   {mcptest.HTTPSSE(), spec.Server{Session: conversation}, false},
		"legacy_protocol":            {dual, spec.Server{Session: conversation, LegacyProtocol: true}, false},
		"legacy_protocol, no effect": {mcptest.Modern(), spec.Server{Session: conversation, LegacyProtocol: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, c.revision, mcptest.Tools(harness.Tool("id", nil)))
				u := startSharedUser(t, harness.NewStore(t), server.URL(), false)
				c.server.Name = "s"
				c.server.URL = server.URL()
				c.server.Transport = harness.ServerSpec(server).Transport
				u.version = harness.Agent(t, nil, c.server)
				var want []string
				if c.warns {
					want = []string{"session_missing"}
				}
				result := u.await(u.startHere(lookScript), journal.StateCompleted)
				if got := warning.Codes(result.WarningDetails); result.Text != "ok" || !slices.Equal(got, want) {
					t.Fatalf("got %q with the warnings %q, want %q", result.Text, got, want)
				}
				if c.warns && !strings.Contains(result.Warnings[0], "legacy_protocol: true") {
					t.Errorf("the warning %q names no remedy", result.Warnings[0])
				}
				if again := u.await(u.startHere(lookScript), journal.StateCompleted); len(again.Warnings) > 0 {
					t.Errorf("the day's second Run has the warnings %q", again.Warnings)
				}
			})
		})
	}
}

// A stdio server's process keeps the state in any revision.
func TestMissingSession_DoesNotWarnOfAStdioServer(t *testing.T) {
	t.Parallel()
	config := stdiotest.Launcher(t, "", stdiotest.Modern)
	config.Env = nil
	u := startChatUser(t, withLauncher(sessionOptions(harness.NewStore(t)), config, 1), localServer)
	if result := u.await(u.startHere(lookScript), journal.StateCompleted); len(result.Warnings) > 0 {
		t.Errorf("got the warnings %q", result.Warnings)
	}
}

func TestIdleSession_IsNotEndedWithAnExpiredToken(t *testing.T) {
	t.Parallel()
	for lifetime, wantDeletes := range map[time.Duration]int{24 * time.Hour: 1, time.Minute: 0} {
		harness.Virtual(t, func(t testing.TB) {
			issuer, server := harness.Protected(t, mcptest.Authority{Lifetime: lifetime}, mcptest.Protection{}, mcptest.Legacy("2025-11-25"))
			consent := &harness.Consent{Network: nettest.NetworkOf(t)}
			runtime := harness.Start(t, psych.Options{Model: harness.ByInput(), MCP: &psych.MCP{Redirect: consent}})
			version := harness.OAuthAgent(t, server, harness.UserGrant)
			checkCall(t, "the only call", runtime, version, "crm__find")
			time.Sleep(9 * time.Minute)
			issuer.Forget()
			time.Sleep(10 * time.Minute)
			deletes, refreshes := len(server.Requests(mcptest.Delete)), len(issuer.Requests("refresh_token"))
			if server.Streams() != 0 || deletes != wantDeletes || refreshes != 0 {
				t.Errorf("lifetime %s: %d streams are open after %d DELETEs and %d refreshes", lifetime, server.Streams(), deletes, refreshes)
			}
		})
	}
}
