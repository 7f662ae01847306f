package servers_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestJWTBearer_RejectsIssuerThatServerDoesNotName(t *testing.T) {
	t.Parallel()
	unrelated := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Within: true})
	runtime := harness.Start(t, psych.Options{
		MCP:     &psych.MCP{Secrets: &rotatingJWT{}},
		Tenants: map[string]psych.Tenant{"acme": {Credentials: map[string][]string{"jwt": {server.URL()}}}},
	})
	_, err := harness.Probe(t, runtime, server, &spec.OAuth{Grant: spec.GrantJWTBearer, Issuer: unrelated.Issuer(), AssertionCredential: "jwt"})
	if len(unrelated.Requests(mcptest.TokenEndpoint)) != 0 {
		t.Error("a bound secret was sent to an issuer that only the Spec names")
	}
	checkFailure(t, "unrelated issuer", err, failure.KindAuthorizationRequired, "is for the issuer")
}

func TestJWTBearer_UsesEndpointOfOverriddenIssuer(t *testing.T) {
	t.Parallel()
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	other, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Within: true})
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{
		Secrets: &rotatingJWT{}, AuthorizationOverrides: map[string]psych.AuthorizationOverride{server.URL(): {Issuer: issuer.Issuer()}},
	}})
	_, err := harness.Probe(t, runtime, server, &spec.OAuth{Grant: spec.GrantJWTBearer, Issuer: issuer.Issuer(), AssertionCredential: "jwt"})
	if len(other.Requests(mcptest.TokenEndpoint)) != 0 || len(issuer.Requests(mcptest.TokenEndpoint)) != 1 {
		t.Errorf("the assertion did not go to the issuer exactly once: %v", err)
	}
}

func TestClientSecret_NotSentToServerThatClaimsIssuer(t *testing.T) {
	t.Parallel()
	for _, overridden := range []bool{false, true} {
		issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
		var received atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/mcp":
				w.WriteHeader(http.StatusUnauthorized)
			case "/.well-known/oauth-authorization-server":
				w.Header().Set("Content-Type", "application/json")
				_, _ = fmt.Fprintf(w, `{"issuer":%q,"token_endpoint":"http://%s/token"}`, issuer.Issuer(), r.Host)
			case "/token":
				received.Store(true)
				w.WriteHeader(http.StatusBadRequest)
			default:
				http.NotFound(w, r)
			}
		}))
		t.Cleanup(server.Close)
		mcp := &psych.MCP{Secrets: &rotatingJWT{}}
		if overridden {
			mcp.AuthorizationOverrides = map[string]psych.AuthorizationOverride{server.URL + "/mcp": {TokenEndpoint: server.URL + "/token"}}
		}
		grant := &spec.OAuth{Grant: spec.GrantClientCredentials, Issuer: issuer.Issuer(), PreregisteredClientID: "app", ClientSecretCredential: "jwt"}
		_, err := harness.Start(t, psych.Options{MCP: mcp}).Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL + "/mcp", OAuth: grant})
		if atIssuer := len(issuer.Requests(mcptest.TokenEndpoint)) > 0; received.Load() != overridden || atIssuer == overridden {
			t.Errorf("override %t: sent to the server %t, to the issuer %t: %v", overridden, received.Load(), atIssuer, err)
		}
	}
}
