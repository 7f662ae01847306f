package access_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/secret"
)

func TestTokens_InvalidEntryAffectsOnlyItself(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	ann, annDigest := access.New()
	bob, bobDigest := access.New()
	expand := strings.NewReplacer("ANN", `{"sha256": "`+annDigest+`", "tenant": "acme", "principal": "ann"}`,
		"BOB", "sha256: "+bobDigest+", tenant: acme, principal: bob").Replace
	tokens := access.NewTokens(path)
	for _, text := range []string{
		"- ANN\n- {BOB, roles: [root]}", "- {BOB, typo: 1}\n- ANN", "- {BOB\n- ANN", "- ANN\n- {BOB}\n- {BOB}",
		"- ANN\n- {BOB}\n- {BOB, roles: 1}", "---\n- ANN\n# - {BOB}\n- 12", "[\n ANN,\n {BOB, roles: [root]}\n]",
		"- sha256: " + annDigest + "\r\n  tenant: acme\r\n  principal: ann\r\n- tenant: 7\r\n",
	} {
		write(t, path, expand(text))
		if caller, err := tokens.Authenticate(t.Context(), ann.Reveal()); err != nil || caller.Scope.Principal != "ann" {
			t.Errorf("%q: valid token: %v, %v", text, caller, err)
		}
		if _, err := tokens.Authenticate(t.Context(), bob.Reveal()); !isUnknown(err) || tokens.Check() == nil {
			t.Errorf("%q: invalid token: %v; Check: %v", text, err, tokens.Check())
		}
	}
	write(t, path, "# all revoked\n")
	if _, err := tokens.Authenticate(t.Context(), ann.Reveal()); !isUnknown(err) {
		t.Errorf("empty file: %v", err)
	}
	write(t, path, expand("disabled:\n- ANN"))
	if _, err := tokens.Authenticate(t.Context(), ann.Reveal()); !errors.Is(err, secret.ErrUnavailable) {
		t.Errorf("not a list: %v", err)
	}
}

func FuzzTokens_CommentedEntryStaysRevoked(f *testing.F) {
	f.Add("- {", "- 1")
	f.Add("[{a: 1},", "]")
	token, digest := access.New()
	f.Fuzz(func(t *testing.T, before, after string) {
		path := filepath.Join(t.TempDir(), "tokens.yaml")
		write(t, path, before+"\n# - {sha256: "+digest+", tenant: acme, principal: ann}\n"+after)
		if _, err := access.NewTokens(path).Authenticate(t.Context(), token.Reveal()); err == nil {
			t.Fatal("the token was accepted")
		}
	})
}
