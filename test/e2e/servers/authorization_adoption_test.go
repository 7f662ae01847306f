//testenv:race

package servers_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestSharedGrant_RefreshesAdoptedTokenThatWasRevokedToo(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	version, store := harness.OAuthAgent(t, server, harness.UserGrant), memory.New()
	start := func() *psych.Runtime {
		return harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}, TokenStore: store}, Model: harness.ByInput()})
	}
	one, other := start(), start()
	checkCall(t, "after consent", one, version, "crm__find")
	checkCall(t, "in the other process", other, version, "crm__find")
	as.RevokeTokens()
	checkCall(t, "after a refresh", other, version, "crm__find")
	as.RevokeTokens()
	checkCall(t, "with two revoked tokens", one, version, "crm__find")
	if pages := as.Requests(mcptest.AuthorizeEndpoint); len(pages) != 1 {
		t.Errorf("the user was prompted %d times", len(pages))
	}
}
