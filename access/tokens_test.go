package access_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// A token is valid while the file lists its digest. The file never holds the token itself.
func TestTokens_AuthenticatesListedToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	token, digest := access.New()
	other, _ := access.New()
	entry := "- {sha256: " + digest + ", tenant: acme, principal: ann, roles: [approver]}\n"
	write(t, path, entry)
	tokens := access.NewTokens(path)
	if err := tokens.Check(); err != nil || strings.Contains(entry, token.Reveal()) {
		t.Fatal(err)
	}
	caller, err := tokens.Authenticate(t.Context(), token.Reveal())
	if err != nil || caller.Scope != (messages.Scope{Tenant: "acme", Principal: "ann"}) || !slices.Equal(caller.Roles, []access.Role{access.Approver}) {
		t.Errorf("%+v, %v", caller, err)
	}
	for _, wrong := range []string{other.Reveal(), digest, "", token.Reveal() + " "} {
		if _, err := tokens.Authenticate(t.Context(), wrong); !isUnknown(err) {
			t.Errorf("%q: %v", wrong, err)
		}
	}
	write(t, path, "[]")
	if _, err := tokens.Authenticate(t.Context(), token.Reveal()); !isUnknown(err) {
		t.Errorf("revoked token: %v", err)
	}
	write(t, path, "- {")
	if _, err := tokens.Authenticate(t.Context(), token.Reveal()); isUnknown(err) || failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("unreadable file: %v", err)
	}
}

func isUnknown(err error) bool {
	_, unknown := errors.AsType[*access.Unknown](err)
	return unknown
}

func TestTokens_CheckReportsInvalidEntries(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	_, digest := access.New()
	for text, want := range map[string]string{
		"- {sha256: abc, tenant: acme, principal: ann}":                                                "1: sha256 must be the digest of a token",
		"- {sha256: " + digest + ", principal: ann}":                                                   "1: a scope needs a tenant",
		"- {sha256: " + digest + ", tenant: acme}":                                                     "1: principal is missing",
		"- {sha256: " + digest + ", tenant: acme, principal: ann, roles: [root]}":                      `1: unknown role "root"`,
		strings.Repeat("- {sha256: "+digest+", tenant: acme, principal: ann}\n", 2):                    "2: duplicate token",
		"- {sha256: " + digest + ", tenant: acme, principal: ann, token: psych_x}":                     "1: ",
		"- {sha256: " + strings.ToUpper(digest) + ", tenant: acme, principal: ann, roles: [operator]}": "",
	} {
		write(t, path, text)
		err := access.NewTokens(path).Check()
		if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), path+":"+want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
