package preflight

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

func TestGroupWarnings_NameOnlyTheGroupsWithoutMembers(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens.yaml")
	entry := "- {sha256: " + strings.Repeat("ab", 32) + ", tenant: acme, principal: fay, roles: [approver:filed]}\n"
	testfail.On(t, os.WriteFile(tokens, []byte(entry), 0o600))
	deployed := config.Config{
		HTTP:  &config.HTTP{Tokens: tokens, OIDC: &config.OIDC{ApproverGroups: map[string]string{"claimed": "/Staff"}}},
		Rules: []approval.Rule{{Name: "top", Then: journal.VerdictAsk, Approvers: []string{"filed", "stored", "claimed", "fnance"}}},
	}
	policy := []byte(`{"rules":[{"name":"own","then":"ask","approvers":["filed","stored","claimed","global"]}]}`)
	found := stored{
		policies: map[string][]byte{"acme": policy, "globex": policy},
		members: []access.Caller{
			{Scope: messages.Scope{Tenant: "acme"}, Roles: []access.Role{"approver:stored"}},
			{Scope: messages.Scope{Tenant: "ops"}, Roles: []access.Role{"approver:global", access.Operator}},
		},
	}

	var got []string
	subject := regexp.MustCompile(`^the rule (.*) waits for the group (\w+),.*`)
	for _, warning := range groupWarnings(deployed, found) {
		got = append(got, subject.ReplaceAllString(warning, "$1: $2"))
	}
	want := []string{"top: fnance", "own of the tenant globex: filed", "own of the tenant globex: stored"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
