package tenants_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestPutSpec_RejectsPastedSecret(t *testing.T) {
	t.Parallel()
	token := "ghp_" + strings.Repeat("a1", 18)
	client := harness.Start(t, psych.Options{
		Store: harness.NewStore(t), MCP: &psych.MCP{}, Tenants: map[string]psych.Tenant{"acme": {}},
		SecretKeys: []secret.Text{secret.NewText(strings.Repeat("k", 32))},
	}).Admin()
	put := func(tenant, name string) error {
		_, err := client.PutSpec(t.Context(), tenant, harness.Agent(t, func(s *spec.Spec) {
			s.Name, s.Peers = name, []spec.Peer{{Name: "p", URL: "https://example.com/", Credential: token}}
		}), "")
		return err
	}
	for _, tenant := range []string{"acme", admin.Platform} {
		if err := put(tenant, "early"); err == nil || !strings.HasPrefix(err.Error(), "peers[0]: a credential looks like a secret") {
			t.Errorf("%s: got %v", tenant, err)
		}
	}
	_, err := client.PutSecret(t.Context(), harness.Acme, token, secret.NewText("value"), "")
	check(t, err)
	check(t, put("acme", "own"))
	check(t, put(admin.Platform, "shared"))
	if err := put("globex", "foreign"); err == nil || !strings.Contains(err.Error(), "looks like a secret") {
		t.Errorf("the name of another tenant's secret: got %v", err)
	}
}
