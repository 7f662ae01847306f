package deployment_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/secret"
)

// Without the method Identities, a cluster node would silently join nodes that have another identity key.
func TestOptions_ResolverHasTheIdentityKey(t *testing.T) {
	const key = "the identity key of this test's cluster"
	directory := t.TempDir()
	for name, text := range map[string]string{
		"runtime.yaml": "secrets: {file: secrets.yaml, identity_key: identity}",
		"secrets.yaml": `{"*": {"*": {identity: "` + key + `"}}}`,
	} {
		if err := os.WriteFile(filepath.Join(directory, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	deployed, err := deployment.Load(filepath.Join(directory, "runtime.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	resolver, hasKey := deployed.Options().MCP.Secrets.(interface{ Identities() secret.Identities })
	if !hasKey {
		t.Fatal("the resolver has no method Identities")
	}
	want := secret.NewIdentities(secret.NewText(key)).Of("value").Identity
	if got := resolver.Identities().Of("value").Identity; got != want {
		t.Errorf("got the identity %s, want %s", got, want)
	}
}

func TestLoad_RejectsAMountOfPrivateFiles(t *testing.T) {
	const cluster = `store: &db postgres://h/d, token_store: *db,
  cluster: {listen: ":7701", tls: {ca: ca.pem, certificate: node.pem, key: keys/node.pem}}`
	for _, test := range []struct{ mount, settings, exposed string }{
		{".", "specs: specs", "psych.db"},
		{"tokens", "specs: specs", filepath.Join("tokens", "crm")},
		{"keys", cluster, filepath.Join("keys", "node.pem")},
		{"servers", cluster, ""},
		{"servers", "specs: specs", ""},
		{"{source: tokens, writable: true}", "specs: specs", ""}, // each Scope sees only its own subdirectory
	} {
		directory := t.TempDir()
		secrets := filepath.Join(t.TempDir(), "secrets.yaml")
		token := filepath.Join(directory, "tokens", "crm")
		file := filepath.Join(directory, "runtime.yaml")
		for path, text := range map[string]string{
			file: fmt.Sprintf("{launchers: {a: {command: [x], mounts: [%s]}}, secrets: {file: %q, identity_key: key, token_key: key}, %s}",
				test.mount, secrets, test.settings),
			secrets: fmt.Sprintf(`{"*": {"*": {key: a key of at least 16 bytes}}, acme: {"*": {crm: {file: %q}}}}`, token),
			token:   "a token",
		} {
			testfail.On(t, os.MkdirAll(filepath.Dir(path), 0o700))
			testfail.On(t, os.WriteFile(path, []byte(text), 0o600))
		}
		_, err := deployment.Load(file)
		if test.exposed == "" {
			testfail.On(t, err)
			continue
		}
		want := "would let stdio servers read " + filepath.Join(directory, test.exposed) + "; mount a directory that does not contain it"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("mounting %s: got %v, want %q", test.mount, err, want)
		}
	}
}
