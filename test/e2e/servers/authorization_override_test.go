package servers_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestOverride_EndpointsWinOverDiscovery(t *testing.T) {
	t.Parallel()
	for name, metadata := range map[string]mcptest.Behaviour{
		"absent": mcptest.Status(404, "", ""), "protected": mcptest.Status(401, "", ""), "failing": mcptest.Status(500, "", ""),
		"HTML": mcptest.Body("text/html", "<html>"), "wrong": mcptest.Ordinary(),
	} {
		as, server := harness.Protected(t, mcptest.Authority{
			Clients:  []mcptest.Client{{ID: "app", RedirectURIs: []string{"http://127.0.0.1/callback"}}},
			Metadata: func(m map[string]any) { m["authorization_endpoint"], m["token_endpoint"] = "invalid", "" },
		}, mcptest.Protection{})
		server.On("/.well-known/oauth-protected-resource/mcp", metadata)
		for _, path := range as.Locations() {
			as.On(path, metadata)
		}
		runtime := harness.Start(t, psych.Options{Model: harness.ByInput(), MCP: &psych.MCP{
			Redirect: &harness.Consent{},
			AuthorizationOverrides: map[string]psych.AuthorizationOverride{server.URL(): {
				AuthorizationEndpoint: as.Origin() + mcptest.AuthorizeEndpoint, TokenEndpoint: as.Origin() + mcptest.TokenEndpoint,
				AuthorizationParameters: &map[string]string{"access_type": "offline", "prompt": ""},
			}},
		}})
		version := harness.OAuthAgent(t, server, &spec.OAuth{
			Grant: spec.GrantAuthorizationCode, PreregisteredClientID: "app", Issuer: as.Issuer(), Scopes: []string{"offline_access"},
		})
		checkCall(t, name, runtime, version, "crm__find")
		as.RevokeTokens()
		checkCall(t, name+", refreshed", runtime, version, "crm__find")
		if pages := as.Requests(mcptest.AuthorizeEndpoint); len(pages) != 1 || pages[0].Form().Get("access_type") != "offline" || pages[0].Form().Has("prompt") {
			t.Errorf("%s: authorization requests: %v", name, pages)
		}
	}
}

func TestOverride_RejectsInvalidSettings(t *testing.T) {
	t.Parallel()
	for field, override := range map[string]psych.AuthorizationOverride{
		"redirect_uri":   {AuthorizationParameters: &map[string]string{"redirect_uri": "x"}},
		"token_endpoint": {TokenEndpoint: "/token"},
	} {
		_, err := psych.New(psych.Options{MCP: &psych.MCP{AuthorizationOverrides: map[string]psych.AuthorizationOverride{"https://mcp.example": override}}})
		checkFailure(t, field, err, failure.KindSpecInvalid, field)
	}
}
