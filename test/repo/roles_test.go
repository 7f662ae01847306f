package repo_test

import (
	"regexp"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// Readers copy the examples, and no one has a role that the example does not name.
func TestDocs_OIDCExamplesNameTheirRoles(t *testing.T) {
	hasField := func(example, name string) bool {
		return regexp.MustCompile(`(?m)^[^#\n]*\b` + name + `:`).MatchString(example)
	}
	found := 0
	for page, text := range pages(t) {
		for _, example := range harness.Fenced(text, "yaml") {
			if !hasField(example, "oidc") {
				continue
			}
			found++
			if !hasField(example, "operator") || !hasField(example, "approver") {
				t.Errorf("%v: an example of http.oidc does not set both operator and approver:\n%s", page, example)
			}
		}
	}
	if found == 0 {
		t.Error("found no example of http.oidc")
	}
}
