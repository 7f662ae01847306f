package servers_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// The first request of a write may have had an effect, and the second gets status 401.
func TestWrite_IsUnknownIfItsSecondRequestNeedsAToken(t *testing.T) {
	t.Parallel()
	for want, first := range map[string]mcptest.Behaviour{
		"its repeat failed":      mcptest.Execute().Then(mcptest.Reset()),
		"could not be continued": mcptest.Answer(`{"resultType":"input_required","requestState":"started"}`),
	} {
		harness.Virtual(t, func(t testing.TB) {
			set := harness.Tool("set", nil)
			set.Annotations = `{"destructiveHint":false,"idempotentHint":true}`
			issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Tools(set))
			rejectClient := mcptest.Do("reject the client", func(*mcptest.Exchange) {
				issuer.On(mcptest.TokenEndpoint, mcptest.Status(400, "application/json", `{"error":"access_denied"}`))
			})
			server.On(mcptest.CallOf("set"), first.Once(), rejectClient.Then(mcptest.Unauthorized(`Bearer error="invalid_token"`)))
			runtime := harness.Start(t, psych.Options{
				Store:            harness.NewStore(t),
				Model:            harness.ByInput(),
				MCP:              &psych.MCP{},
				Approvals:        harness.NoApprovals,
				TrustAnnotations: true,
			})
			got, _ := callOnce(t, runtime, harness.Acme, harness.OAuthAgent(t, server, harness.ClientGrant), "crm__set")
			requests := len(server.Requests(mcptest.CallOf("set")))
			if got.Outcome != journal.OutcomeUnknown || !strings.Contains(got.Result, want) || requests != 2 {
				t.Errorf("after %d requests, the call is %s: %s", requests, got.Outcome, got.Result)
			}
		})
	}
}
