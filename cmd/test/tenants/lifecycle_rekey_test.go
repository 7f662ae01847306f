package tenants_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/mcptest"
)

// useKeys replaces the token keys in the configuration.
func (s *site) useKeys(keys string) {
	text, err := os.ReadFile(filepath.Join(s.dir, "runtime.yaml"))
	check(s.t, err)
	s.write("runtime.yaml", regexp.MustCompile(`token_key: .*, identity_key`).ReplaceAllString(string(text), "token_key: "+keys+", identity_key"))
}

func TestRekey_RetiresAKeyWhileServing(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { retireKey(newSite(t), journalFile, tokenFile) })
	t.Run("postgres", func(t *testing.T) {
		s := newSite(t)
		url := postgrestest.Start(t).Database()
		retireKey(s, url, url)
	})
}

func retireKey(s *site, store, tokenStore string) {
	expect := func(script, want string) {
		s.t.Helper()
		if got := s.shell(script); !regexp.MustCompile(want).MatchString(got) {
			s.t.Fatalf("%s printed %q, want %s", script, got, want)
		}
	}
	s.configure(store, tokenStore, "")
	s.write("secrets.yaml", `"*": {"*": {token-key: a key of sixteen bytes, new-key: a new key of sixteen bytes, identity-key: another key of sixteen}}`)
	n := s.serve(newHost(), "").ready()
	token := n.onboard("acme", "{}")
	n.complete(token, "with the old key")
	issued := len(s.authority.Requests(mcptest.TokenEndpoint))
	n.kill()

	s.useKeys("new-key")
	expect("runtime doctor || true", `review +token key +warning: no configured key decrypts [2-9] of [2-9] `)
	expect("! runtime rekey 2>&1", `(?s)encrypted 0 values.*the secret "acme-private" of "acme/.*the token record .*add the key that encrypted them`)

	s.useKeys("new-key, former_token_keys: [token-key]")
	host := newHost()
	n = &lifecycleNode{s, host, s.command("HOST=" + host + " exec runtime serve --config runtime.yaml 2>log")}
	check(s.t, n.process.Start())
	s.t.Cleanup(n.kill)
	n.ready()
	harness.Eventually(s.t, "the process warns", func() bool { return strings.Contains(s.shell("cat log"), "before you remove it, run: runtime rekey") })
	rekey := harness.Fenced(harness.ReadFile(s.t, "docs/guides/token-key.md"), "sh rekey")[0]
	expect(rekey, `^encrypted [2-9] values with the current key\nnothing needs a former key`)
	expect(rekey, `^encrypted 0 values`)
	n.complete(token, "during the change")
	n.kill()

	s.useKeys("new-key")
	expect("runtime doctor || true", `ok +token key +all stored secrets and token records \(\d\) use the current key`)
	s.serve(newHost(), "").ready().complete(token, "with the new key")
	if got := len(s.authority.Requests(mcptest.TokenEndpoint)); got != issued {
		s.t.Errorf("the grant was lost: %d token requests, want %d", got, issued)
	}
}
