package policy_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// byTenant resolves every name for the tenant "has". Its errors quote the name.
type byTenant struct{}

func (byTenant) Resolve(_ context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	return secret.Credential{}, map[string]error{
		"lacks":  failure.New(failure.KindCredentialNotFound, "no "+name, nil),
		"down":   fmt.Errorf("%s: %w", name, secret.ErrUnavailable),
		"broken": failure.New(failure.KindSpecInvalid, "cannot decrypt "+name, nil),
	}[scope.Tenant]
}

func TestCheckPasted_FindsEveryFieldAndNeverQuotesIt(t *testing.T) {
	token := "ghp_" + strings.Repeat("a1", 18)
	const server = "mcp_servers: [{name: a, url: 'https://e/', %s}]"
	for text, field := range map[string]string{
		fmt.Sprintf(server, "credential: TOKEN"):                                                                                                  "mcp_servers[0]",
		fmt.Sprintf(server, "headers: {X-Key: {credential: TOKEN}}"):                                                                              "mcp_servers[0]",
		fmt.Sprintf(server, "client_certificate: c, client_key: TOKEN"):                                                                           "mcp_servers[0]",
		fmt.Sprintf(server, "oauth: {preregistered_client_id: c, issuer: 'https://i/', client_secret_credential: TOKEN}"):                         "mcp_servers[0]",
		"agents: [{name: x, description: d, allow: [t], spec: {model: m, tools: [t], peers: [{name: p, url: 'https://e/', credential: TOKEN}]}}]": "agents[0].spec.peers[0]",
	} {
		version, err := spec.Parse("f", []byte("name: s\nmodel: m\n"+strings.ReplaceAll(text, "TOKEN", token)))
		if err != nil {
			t.Fatal(err)
		}
		for tenant, want := range map[string]failure.Kind{"lacks": failure.KindCredentialNotFound, "down": failure.KindBusy, "broken": failure.KindSpecInvalid} {
			err := policy.CheckPasted(t.Context(), version, byTenant{}, messages.Scope{Tenant: tenant})
			if failure.KindOf(err) != want || !strings.HasPrefix(err.Error(), field+": ") || strings.Contains(err.Error(), token) {
				t.Errorf("%s for %s: got %v", text, tenant, err)
			}
		}
		if err := policy.CheckPasted(t.Context(), version, byTenant{}, messages.Scope{Tenant: "lacks"}, messages.Scope{Tenant: "has"}); err != nil {
			t.Errorf("%s: a secret has that name, but: %v", text, err)
		}
	}
}
