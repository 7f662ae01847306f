package servers_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func registeredScopes(as *mcptest.AuthorizationServer) string {
	var scopes []string
	for _, request := range as.Requests(mcptest.RegisterEndpoint) {
		scopes = append(scopes, gjson.GetBytes(request.Body, "scope").Str)
	}
	return strings.Join(scopes, "|")
}

// Some authorization servers, such as the Python SDK's, let a client request only the scopes that it registered.
func TestRegistration_CoversRequestedScopes(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{Metadata: func(document map[string]any) { delete(document, "scopes_supported") }}, mcptest.Protection{})
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}})
	for _, user := range [][2]string{{"ann", "read"}, {"bob", "write"}, {"cat", "read"}} {
		target := psych.ProbeTarget{URL: server.URL(), OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode, Scopes: []string{user[1]}}}
		if _, err := runtime.Probe(t.Context(), messages.Scope{Tenant: "acme", Principal: user[0]}, target); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := registeredScopes(as), "read|read write"; got != want {
		t.Errorf("the registrations have the scopes %q, want %q", got, want)
	}
}

func TestRegistration_OmitsScopesThatServerRejects(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	as.On(mcptest.RegisterEndpoint, mcptest.Status(http.StatusBadRequest, "application/json", `{"error":"invalid_client_metadata"}`).Times(1))
	target := psych.ProbeTarget{URL: server.URL(), OAuth: &spec.OAuth{Scopes: []string{"read"}}}
	if _, err := harness.Start(t, psych.Options{MCP: &psych.MCP{}}).Probe(t.Context(), harness.Acme, target); err != nil {
		t.Fatal(err)
	}
	if got, want := registeredScopes(as), "read|"; got != want {
		t.Errorf("the registrations have the scopes %q, want %q", got, want)
	}
}
