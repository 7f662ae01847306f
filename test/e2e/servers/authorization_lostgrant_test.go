package servers_test

import (
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
)

// A session stays open when its grant is deleted. The next call waits for a new consent, and is sent once.
func TestCall_WaitsForConsentAfterGrantIsLost(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const lifetime = 30 * time.Second
		as, server := harness.Protected(t, mcptest.Authority{Lifetime: lifetime}, mcptest.Protection{})
		// The response with the rotated refresh token is lost, so the server rejects the next refresh.
		as.On("refresh_token", mcptest.Execute().Then(mcptest.Reset()).Once())
		port := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("done"))
		port.Before = func(turn int) {
			if turn == 0 {
				time.Sleep(2 * lifetime) // the tools have been listed, and the call is still to come
			}
		}
		runtime := harness.Start(t, psych.Options{
			Model: psych.UseModel(port), MCP: &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}},
		})
		checkCall(t, "after the grant was lost", runtime, harness.OAuthAgent(t, server, harness.UserGrant), "crm__find")
		var hasToken []bool
		for _, request := range server.Requests("tools/call") {
			hasToken = append(hasToken, request.Token() != "")
		}
		if consents := len(forms(as, "authorization_code")); consents != 2 || !slices.Equal(hasToken, []bool{true}) {
			t.Errorf("%d consents, and calls with a token: %v; want 2 and [true]", consents, hasToken)
		}
	})
}

// The tokenrefresh child stops while a call is in flight, and the server then rejects the call's token. The stored grant is
// still valid, so a new child refreshes it.
func TestCall_NeedsNoLoginAfterTokenRefreshStops(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		revoke := mcptest.Do("the access token is revoked", func(*mcptest.Exchange) { as.RevokeTokens() })
		server.On("tools/call", mcptest.Delay(time.Second).Then(revoke).Once(), mcptest.Ordinary())
		stop := faults.Fault{What: faults.KillChild, Where: "connection", On: "CallTool", When: faults.Nth(1), Child: "tokenrefresh"}
		runtime := harness.Start(t, psych.Options{
			Model:  harness.ByInput(),
			MCP:    &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}},
			Faults: faults.New(t, stop),
		})
		checkCall(t, "after the child stopped", runtime, harness.OAuthAgent(t, server, harness.UserGrant), "crm__find")
		consents := len(forms(as, "authorization_code"))
		refreshes := len(forms(as, "refresh_token"))
		if consents != 1 || refreshes != 1 {
			t.Errorf("%d consents and %d refreshes, want one of each", consents, refreshes)
		}
	})
}
