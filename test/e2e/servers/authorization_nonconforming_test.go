package servers_test

import (
	"cmp"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestOverride_ResourceWinsOverMetadata(t *testing.T) {
	t.Parallel()
	otherQuery := func(m map[string]any) { m["resource"] = m["resource"].(string) + "?toolsets=all" }
	for name, test := range map[string]struct {
		protection mcptest.Protection
		override   string
	}{
		"the metadata has another query": {protection: mcptest.Protection{Metadata: otherQuery}},
		"there is no challenge":          {protection: mcptest.Protection{Metadata: otherQuery, Challenge: func(_ int, params map[string]string) { clear(params) }}},
		"the metadata has no resource": {
			mcptest.Protection{Audience: anyAudience, Metadata: func(m map[string]any) { delete(m, "resource") }}, "api://logs",
		},
	} {
		as, server := harness.Protected(t, mcptest.Authority{}, test.protection)
		target := psych.ProbeTarget{URL: server.URL() + "?toolsets=logs", OAuth: harness.ClientGrant}
		_, err := harness.Start(t, psych.Options{MCP: &psych.MCP{}}).Probe(t.Context(), harness.Acme, target)
		checkFailure(t, name+", without the override", err, failure.KindMcpProtocolError, "set resource under authorization")

		resource := cmp.Or(test.override, server.URL())
		overrides := map[string]psych.AuthorizationOverride{target.URL: {Resource: &resource}}
		_, err = harness.Start(t, psych.Options{MCP: &psych.MCP{AuthorizationOverrides: overrides}}).Probe(t.Context(), harness.Acme, target)
		if sent := forms(as, "client_credentials"); err != nil || len(sent) != 1 || sent[0].Get("resource") != resource {
			t.Errorf("%s: token requests %v, error %v", name, sent, err)
		}
	}
}

func TestOverride_IssuerWinsOverUnusableMetadata(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*mcptest.Server) mcptest.Behaviour{
		"protected": func(*mcptest.Server) mcptest.Behaviour { return mcptest.Status(403, "", "") },
		"names an issuer without metadata": func(server *mcptest.Server) mcptest.Behaviour {
			return mcptest.Body("application/json", `{"resource":"`+server.URL()+`","authorization_servers":["`+server.Origin()+`"]}`)
		},
	} {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		server.On("/.well-known/oauth-protected-resource/mcp", change(server))
		overrides := map[string]psych.AuthorizationOverride{server.URL(): {Issuer: as.Issuer()}}
		if _, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{AuthorizationOverrides: overrides}}), server, harness.ClientGrant); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestChallenge_IsUsedWithOtherStatuses(t *testing.T) {
	t.Parallel()
	respond := func(status int, challenge string) mcptest.Behaviour {
		return mcptest.Header("WWW-Authenticate", challenge).Then(mcptest.Header("Location", "/login")).Then(mcptest.Status(status, "", ""))
	}
	const proxy = `Cloudflare-Access resource_metadata="/.well-known/oauth-protected-resource", scope="a"`
	for name, test := range map[string]struct {
		protection mcptest.Protection
		response   mcptest.Behaviour
		scopes     []string // of each token request
	}{
		"302 without a token":    {openListing(), respond(302, proxy), []string{"a"}},
		"302 with a token":       {mcptest.Protection{}, respond(302, proxy), []string{"", ""}},
		"307 to a login page":    {openListing(), respond(307, `Bearer scope="a"`), []string{"a"}},
		"400 without a token":    {openListing(), respond(400, `Bearer error="invalid_request", scope="a"`), []string{"a"}},
		"400 with invalid_token": {mcptest.Protection{}, respond(400, `Bearer error="invalid_token"`), []string{"", ""}},
		"400 for another reason": {mcptest.Protection{}, respond(400, `Bearer error="invalid_request"`), []string{""}},
		"302 for a password":     {openListing(), respond(302, `Basic realm="a"`), nil},
	} {
		as, server := harness.Protected(t, mcptest.Authority{}, test.protection)
		server.On("tools/call", test.response.Once())
		server.On("/login", mcptest.Body("text/html", "<html>"))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
		callOnce(t, runtime, harness.Acme, harness.OAuthAgent(t, server, harness.ClientGrant), "crm__find")
		if got := requestedScopes(t, as, nil, harness.ClientGrant); !slices.Equal(got, test.scopes) {
			t.Errorf("%s: requested %q, want %q", name, got, test.scopes)
		}
	}
}

func TestChallenge_OnRedirectStartsLoginWhileConnecting(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	server.On("server/discover", mcptest.Header("WWW-Authenticate", `Cloudflare-Access resource_metadata="`+server.MetadataURL()+`"`).
		Then(mcptest.Header("Location", "/login")).Then(mcptest.Status(302, "", "")).Once())
	report, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant)
	if err != nil || len(report.Tools) == 0 || len(server.Requests("initialize")) != 0 {
		t.Errorf("got %+v, %v", report, err)
	}
}

func TestRegistration_UsesRequestedMethodIfResponseNamesNone(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{
		Clients:  []mcptest.Client{{ID: "app", Secret: "s-1", Method: "client_secret_post"}},
		Metadata: func(m map[string]any) { m["token_endpoint_auth_methods_supported"] = []string{"client_secret_post"} },
	}, mcptest.Protection{})
	as.On(mcptest.RegisterEndpoint, mcptest.Status(201, "application/json", `{"client_id":"app","client_secret":"s-1"}`))
	if _, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant); err != nil {
		t.Error(err)
	}
}
