package deployment

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/tokenstore"
)

var annsGrant = tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: "ann", URL: "https://crm.example/mcp"}, Name: "grant"}

func loadIn(t *testing.T, dir, text string) *Deployment {
	t.Helper()
	file := filepath.Join(dir, "runtime.yaml")
	testfail.On(t, os.WriteFile(file, []byte(text), 0o600))
	d, err := Load(file)
	testfail.On(t, err)
	return d
}

// serveWith starts a runtime as "runtime serve" does, passes its token store to use, and stops it.
func serveWith(t *testing.T, d *Deployment, use func(tokenstore.Store)) {
	t.Helper()
	records, err := d.DurableRecords(t.Context())
	testfail.On(t, err)
	runtime, err := d.Start(t.Context(), StartOptions{Records: records, Logger: zap.NewNop()})
	testfail.On(t, err)
	defer runtime.Shutdown()
	use(runtime.tokens)
}

func TestTokens_OutlastARestart(t *testing.T) {
	t.Setenv("TOKEN_KEY", strings.Repeat("k", 32))
	const store = "store: sqlite:psych.db\n"
	const key = "secrets: {environment: true, token_key: TOKEN_KEY}"
	for name, test := range map[string]struct {
		before, after      string
		isKept, hasKeyFile bool
	}{
		"no settings":         {"{}", "{}", true, true},
		"a store":             {store, store, true, true},
		"a store and a key":   {store + key, store + key, true, false},
		"a key that is added": {store, store + key, true, true},
		"tokens in memory":    {store + "token_store: memory", store + "token_store: memory", false, false},
	} {
		dir := t.TempDir()
		serveWith(t, loadIn(t, dir, test.before), func(tokens tokenstore.Store) {
			_, err := tokens.Swap(t.Context(), annsGrant, 0, []byte("access-token"))
			testfail.On(t, err)
		})
		serveWith(t, loadIn(t, dir, test.after), func(tokens tokenstore.Store) {
			record, err := tokens.Load(t.Context(), annsGrant)
			if isKept := string(record.Value) == "access-token"; isKept != test.isKept {
				t.Errorf("%s: the login is kept: %t (%v)", name, isKept, err)
			}
		})
		if _, err := os.Stat(filepath.Join(dir, "psych.db.key")); (err == nil) != test.hasKeyFile {
			t.Errorf("%s: the key's file: %v", name, err)
		}
		if data, _ := os.ReadFile(filepath.Join(dir, "psych.db")); strings.Contains(string(data), "access-token") {
			t.Errorf("%s: the token is not encrypted", name)
		}
	}
}

func TestTokens_PostgresNeedsAKeyExceptForDiagnostics(t *testing.T) {
	d := loadIn(t, t.TempDir(), "store: postgres://psych@127.0.0.1:1/psych")
	options := StartOptions{Records: memory.New(0), Logger: zap.NewNop()}
	tokens, err := d.tokens(t.Context(), options)
	testfail.On(t, err)
	testfail.On(t, tokens.Close())

	options.Models = map[string]psych.Model{"any": psych.UseModel(nil)}
	if _, err := d.tokens(t.Context(), options); err == nil || !strings.Contains(err.Error(), "set secrets.token_key") {
		t.Errorf("got %v", err)
	}
}

func TestTokens_CommandWithoutAStoreCreatesNoFile(t *testing.T) {
	dir := t.TempDir()
	tokens, err := loadIn(t, dir, "{}").tokens(t.Context(), StartOptions{Records: memory.New(0), Logger: zap.NewNop()})
	testfail.On(t, err)
	testfail.On(t, tokens.Close())
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("the directory has %v", entries)
	}
}
