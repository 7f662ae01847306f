package registry_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
)

func TestParseTenant_RejectsAnEmptyProtectionThatAStoredPolicyMayKeep(t *testing.T) {
	for document, want := range map[string]string{
		`{"approvals":{"by_other":null}}`:                   "approvals.by_other is empty",
		`{"rules":[{"name":"r","then":"allow","when":""}]}`: "rules[0].when is empty",
	} {
		if _, _, err := registry.ParseTenant(config.Default(), "acme", []byte(document)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", document, err)
		}
		if _, err := registry.DecodeTenant([]byte(document)); err != nil {
			t.Errorf("the stored policy %s cannot be read: %v", document, err)
		}
	}
}
