package secret_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

var acme = messages.Scope{Tenant: "acme"}

func TestFile_ValueForms(t *testing.T) {
	t.Setenv("TOKEN", "abc\n")
	for written, want := range map[string]string{
		"${TOKEN}": "abc", "'${env:TOKEN}'": "abc", "{env: TOKEN}": "abc", "\n      env: TOKEN": "abc", "${UNSET:-d}": "d",
		"{template: 'a=${TOKEN};$${B}'}": "a=abc;${B}", "x${TOKEN}": "x${TOKEN}", "*shared": "s", "!!str 007": "007",
		"|\n      abc\n": "abc", "|\n      a\n      b\n": "a\nb\n", "${TOKEN": "${TOKEN", "${{ secrets.A }}": "${{ secrets.A }}",
	} {
		source := file(t, "acme:\n  ann: &ann {k: &shared s}\n  '*':\n    <<: *ann\n    k: "+written)
		if got, err := source.Resolve(t.Context(), acme, "k"); got.Value.Reveal() != want || source.Check() != nil {
			t.Errorf("%q = %q, %v; want %q", written, got.Value.Reveal(), err, want)
		}
		if warned := len(source.Warnings()) > 0; warned != (written == want) {
			t.Errorf("%q: warnings = %q", written, source.Warnings())
		}
	}
}

func TestFile_BrokenReferenceIsReported(t *testing.T) {
	for written, want := range map[string]string{
		"'${UNSET}'": "UNSET is not set", "{env: UNSET}": "UNSET is not set", "'${UNSET:-}'": "empty",
		"{file: none}": "does not exist", "{file: .}": "not a regular file", "${UNSET}": "put quotes",
	} {
		source := file(t, "acme: {'*': {k: "+written+"}}")
		_, err := source.Resolve(t.Context(), acme, "k")
		for _, err := range []error{err, source.Check()} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v; want %q", written, err, want)
			}
		}
	}
}

func TestFile_ReferencedFileRotates(t *testing.T) {
	dir := t.TempDir()
	source := secret.NewFile(filepath.Join(dir, "secrets"), secret.NewIdentities(secret.Text{}))
	for _, value := range []string{"one", "two"} {
		for name, content := range map[string]string{"secrets": "acme: {'*': {k: {file: token}}}", "token": value + "\r\n"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := source.Resolve(t.Context(), acme, "k"); got.Value.Reveal() != value {
			t.Errorf("got %q, %v; want %q", got.Value.Reveal(), err, value)
		}
	}
}

// Trimming the key would make an existing token store undecryptable.
func TestFile_ProcessKeyKeepsLineBreak(t *testing.T) {
	if got, err := file(t, "'*':\n  '*':\n    k: |\n      abc\n").Process("k"); got.Reveal() != "abc\n" {
		t.Errorf("got %q, %v", got.Reveal(), err)
	}
}

func TestEnvironment_PlainVariablesAreForProcessOnly(t *testing.T) {
	t.Setenv("OPENAI_API_KEY", "abc")
	source := secret.NewEnvironment(secret.NewIdentities(secret.Text{}))
	if got, err := source.Process("OPENAI_API_KEY"); got.Reveal() != "abc" {
		t.Errorf("got %q, %v", got.Reveal(), err)
	}
	for _, scope := range []messages.Scope{acme, {Tenant: "*", Principal: "*"}} {
		if _, err := source.Resolve(t.Context(), scope, "OPENAI_API_KEY"); err == nil {
			t.Errorf("%v can read the variable", scope)
		}
	}
}

func TestFile_UnreadableReferenceIsUnavailable(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for written, want := range map[string]bool{"{file: none}": true, "{file: '" + empty + "'}": true, "{env: UNSET}": false} {
		source := file(t, "acme: {'*': {k: "+written+"}}")
		if _, err := source.Resolve(t.Context(), acme, "k"); errors.Is(err, secret.ErrUnavailable) != want {
			t.Errorf("%s: %v; want unavailable = %t", written, err, want)
		}
		// One tenant's entry must not prevent the process from starting.
		if err := source.Check(); err == nil || errors.Is(err, secret.ErrUnavailable) {
			t.Errorf("%s: Check() = %v", written, err)
		}
	}
}

func TestFile_ErrorOmitsVariableNameThatLooksLikeSecret(t *testing.T) {
	for name, shown := range map[string]bool{
		"ghp_" + strings.Repeat("aB", 18): false, "AKIAIOSFODNN7EXAMPLE": false, "hunter2": false,
		"UNSET_DATABASE2_URL": true, "unset_s3_key": true,
	} {
		source := file(t, "acme: {'*': {k: {env: "+name+"}}}")
		_, err := source.Resolve(t.Context(), acme, "k")
		for _, err := range []error{err, source.Check()} {
			if err == nil || strings.Contains(err.Error(), name) != shown {
				t.Errorf("%s: %v; want shown = %t", name, err, shown)
			}
		}
	}
}
