package servers_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// rotatingJWT resolves every name to a token file's current content.
type rotatingJWT struct{ generation atomic.Int64 }

func (r *rotatingJWT) Resolve(context.Context, messages.Scope, string) (secret.Credential, error) {
	return harness.Identities.Of(fmt.Sprintf("jwt-%d\n", r.generation.Load())), nil
}

func acceptAssertion(string) string { return "subject" }

func TestJWTBearer_RereadsAssertionAndRedactsIt(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{Assertion: acceptAssertion, DPoP: true}, mcptest.Protection{})
	file := &rotatingJWT{}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: file}, Model: harness.ByInput()})
	version := harness.OAuthAgent(t, server, &spec.OAuth{Grant: spec.GrantJWTBearer, Issuer: as.Issuer(), AssertionCredential: "jwt", DPoP: true})
	for range 2 {
		checkCall(t, "workload", runtime, version, "crm__find")
		file.generation.Add(1)
		as.RevokeTokens()
	}
	if sent := forms(as, mcptest.JWTBearerGrant); len(sent) < 2 || sent[0].Get("assertion") != "jwt-0" || sent[1].Get("assertion") != "jwt-1" {
		t.Errorf("token requests: %v", sent)
	}
	as.On(mcptest.TokenEndpoint, mcptest.Status(400, "application/json", `{"error":"invalid_grant","error_description":"jwt-2 expired"}`))
	as.RevokeTokens()
	got, end := callOnce(t, runtime, harness.Acme, version, "crm__find")
	if text := fmt.Sprintf("%s %+v", got.Result, end.Error); !strings.Contains(text, "[redacted] expired") {
		t.Errorf("got %s", text)
	}
}

func TestJWTBearer_IgnoresEndpointsOfServerThatClaimsIssuer(t *testing.T) {
	t.Parallel()
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	other, server := harness.Protected(t, mcptest.Authority{Metadata: func(m map[string]any) { m["issuer"] = issuer.Issuer() }}, mcptest.Protection{Within: true})
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: &rotatingJWT{}}})
	_, err := harness.Probe(t, runtime, server, &spec.OAuth{Grant: spec.GrantJWTBearer, Issuer: issuer.Issuer(), AssertionCredential: "jwt"})
	if len(other.Requests(mcptest.TokenEndpoint)) != 0 || len(issuer.Requests(mcptest.TokenEndpoint)) != 1 {
		t.Errorf("the assertion did not go to the issuer exactly once: %v", err)
	}
}

func TestTokenExchange_RespectsCredentialBindings(t *testing.T) {
	t.Parallel()
	idp := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	idp.On(mcptest.TokenEndpoint, mcptest.JSON(`{"access_token":"jag","token_type":"N_A","issued_token_type":"urn:ietf:params:oauth:token-type:id-jag"}`))
	as, server := harness.Protected(t, mcptest.Authority{Assertion: acceptAssertion, Clients: []mcptest.Client{{ID: "app"}}}, mcptest.Protection{})
	probe := func(name string, urls ...string) error {
		runtime := harness.Start(t, psych.Options{
			MCP:     &psych.MCP{Secrets: harness.Secrets{"acme": {"id": "id-token", "sso": "sso-secret"}}},
			Tenants: map[string]psych.Tenant{"acme": {Credentials: map[string][]string{name: urls}}},
		})
		_, err := harness.Probe(t, runtime, server, &spec.OAuth{
			Grant: spec.GrantTokenExchange, Issuer: as.Issuer(), PreregisteredClientID: "app",
			IdentityProvider: &spec.IdentityProvider{Issuer: idp.Issuer(), ClientID: "sso", ClientSecretCredential: "sso", IDTokenCredential: "id"},
		})
		return err
	}
	for _, name := range []string{"id", "sso"} {
		checkFailure(t, name+" without the provider", probe(name, server.URL()), failure.KindAccessDenied)
		checkFailure(t, name+" without the server", probe(name, idp.Issuer()), failure.KindAccessDenied)
	}
	if err := probe("id", server.URL(), idp.Issuer()); err != nil {
		t.Fatal(err)
	}
	sent := idp.Requests(mcptest.TokenEndpoint)
	if form := sent[0].Form(); len(sent) != 1 || form.Get("subject_token") != "id-token" || form.Get("audience") != as.Issuer() || form.Get("resource") != server.URL() {
		t.Errorf("%d exchanges, the first with %v", len(sent), form)
	}
	if got := forms(as, mcptest.JWTBearerGrant)[0].Get("assertion"); got != "jag" {
		t.Errorf("assertion = %q", got)
	}
}
