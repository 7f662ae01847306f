package servers_test

import (
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/test/internal/harness"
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
