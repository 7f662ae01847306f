package preflight

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestStoredBindWarnings_ListOnlyThePoliciesInForce(t *testing.T) {
	own := []byte(`{"bind":[{"tools":["crm__*"],"arguments":{"account":"'C-1'"}}]}`)
	found := stored{policies: map[string][]byte{"acme": own, "globex": own, "hooli": []byte(`{"values":{"account":"C-2"}}`)}}
	deployed := config.Config{Tenants: map[string]config.Tenant{"globex": {}}} // the file overrides the store

	warnings := storedBindWarnings(deployed, found)
	if len(warnings) != 1 || !strings.Contains(warnings[0], "policy of acme") || !strings.Contains(warnings[0], `values: {account: "C-1"}`) {
		t.Errorf("got the warnings %q", warnings)
	}
}
