package servers_test

import (
	"fmt"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// A Run waits for an unavailable token store to recover, whether the outage hits the consent lookup, the
// loading of the grant, or a refresh before the tools are listed. The outage does not count against the server
// or its breaker.
func TestTokenStore_RunWaitsDuringOutage(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name string
		// If warm is set, the runtime connects before the outage. If revoked is set, the server rejects the
		// token during the outage.
		warm, revoked bool
		server        func(*spec.Server)
	}{
		{name: "cold"},
		{name: "warm", warm: true},
		{name: "warm, with a token that is refused", warm: true, revoked: true},
		{name: "cold, and the server is optional", server: func(s *spec.Server) { s.Optional = true }},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
				store := &harness.FlakyTokenStore{Store: memory.New()}
				version := harness.OAuthAgent(t, server, harness.UserGrant)
				checkCall(t, "the consent", harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}, TokenStore: store}, Model: harness.ByInput()}), version, "crm__find")
				runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: store}, Model: harness.ByInput()})
				of := version
				if test.server != nil {
					changed := harness.ServerSpec(server)
					changed.OAuth = harness.UserGrant
					test.server(&changed)
					of = harness.Agent(t, nil, changed)
				}
				if test.warm {
					checkCall(t, "before", runtime, of, "crm__find")
					time.Sleep(2100 * time.Millisecond) // until the cached consent expires
				}
				if test.revoked {
					as.RevokeTokens()
				}
				refused := store.Refused.Load()
				store.Away.Store(true)
				defer store.Away.Store(false)
				back := time.AfterFunc(3*time.Second, func() { store.Away.Store(false) })
				defer back.Stop()
				checkCall(t, test.name, runtime, of, "crm__find")
				if store.Away.Load() || store.Refused.Load() == refused {
					t.Error("the outage affected no read")
				}
			})
		})
	}
}

// Whichever store read fails, it is retried, and no new consent is requested.
func TestTokenStore_FailedReadKeepsConsent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		store := &harness.FlakyTokenStore{Store: memory.New()}
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		checkCall(t, "the consent", harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}, TokenStore: store}, Model: harness.ByInput()}), version, "crm__find")
		for read := range int64(5) {
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: store}, Model: harness.ByInput()})
			refused := store.Refused.Load()
			store.Fails.Store(read + 1)
			checkCall(t, fmt.Sprintf("after read %d has failed", read+1), runtime, version, "crm__find")
			if store.Refused.Load() == refused {
				t.Fatalf("there is no read %d", read+1)
			}
		}
	})
}
