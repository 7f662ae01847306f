package servers_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestInvalidToken_403CausesAsManyTokenRequestsAs401(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		tokens := func(status int) int {
			// If a notification stream happened to open with the second token, that token would count as accepted.
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.WithoutListChanged())
			server.On(mcptest.CallOf("find"), mcptest.Header("WWW-Authenticate", `Bearer error="invalid_token"`).Then(mcptest.Status(status, "", "")))
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
			callOnce(t, runtime, harness.Acme, harness.OAuthAgent(t, server, harness.ClientGrant), "crm__find")
			return len(as.Requests(mcptest.TokenEndpoint))
		}
		if got, want := tokens(403), tokens(401); got != want || got > 3 {
			t.Errorf("403 caused %d token requests, 401 caused %d", got, want)
		}
	})
}
