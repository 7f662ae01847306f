package stdio

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/mcp/processlimit"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

func TestTail_RedactsSecretAtEveryOffset(t *testing.T) {
	const value = "TOP\"SECRET/VALUE"
	for padding := tailBytes - 80; padding < tailBytes+2; padding++ {
		tail := newTail([]secret.Text{secret.NewText(value), {}})
		text := value + ` TOP\"SECRET/VALUE TOP%22SECRET%2FVALUE ` + strings.Repeat(".", padding) + value[:10]
		for part := range slices.Chunk([]byte(text), 7) {
			_, _ = tail.Write(part)
		}
		if got := tail.String(); got != strings.ToLower(got) || !strings.HasSuffix(got, ".[redacted]") || len(tail.data) > tail.capacity {
			t.Fatalf("padding %d: %q", padding, got)
		}
	}
}

func TestDirName_IsStableAndUnique(t *testing.T) {
	if got := dirName(""); got != "_-e3b0c44298fc1c149afbf4c8996fb924" {
		t.Errorf(`dirName("") = %q; existing directories would be lost`, got)
	}
	seen := map[string]bool{}
	for _, name := range []string{"", "_", "..", "a/b", "a_b", "A_b", strings.Repeat("é", 300)} {
		dir := strings.ToLower(dirName(name))
		if seen[dir] || filepath.Base(dir) != dir || len(dir) > 65 {
			t.Errorf("dirName(%q) = %q", name, dir)
		}
		seen[dir] = true
	}
}

func TestNewManager_RejectsRedactOnALiteral(t *testing.T) {
	check := func(value launcher.Value) error {
		config := launcher.Config{Command: []string{"server"}, Env: map[string]launcher.Value{"A": value}}
		_, err := NewManager(map[string]launcher.Config{"a": config}, zap.NewNop())
		return err
	}
	t.Setenv("TMPDIR", t.TempDir()) // NewManager removes abandoned homes there
	err := check(launcher.Value{Value: "TOP-SECRET", Redact: new(true)})
	if err == nil || !strings.Contains(err.Error(), "applies only to a credential") || strings.Contains(err.Error(), "TOP-SECRET") {
		t.Errorf("error = %v, want a rejection that omits the value", err)
	}
	for name, value := range map[string]launcher.Value{
		"literal":               {Value: "a"},
		"unredacted literal":    {Value: "a", Redact: new(false)},
		"redacted credential":   {Credential: "mail-password", Redact: new(true)},
		"unredacted credential": {Credential: "mail-address", Redact: new(false)},
	} {
		if err := check(value); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNewManager_RejectsInvalidLaunchers(t *testing.T) {
	data, link, command := t.TempDir(), filepath.Join(t.TempDir(), "link"), []string{"server"}
	if err := os.Symlink(data, link); err != nil {
		t.Fatal(err)
	}
	for want, config := range map[string]launcher.Config{
		"command is required": {},
		"not both":            {Command: command, Env: map[string]launcher.Value{"A": {Value: "a", Credential: "b"}}},
		`contain "="`:         {Command: command, Env: map[string]launcher.Value{"A=": {}}},
		"require the sandbox": {Command: command, Sandbox: new(false), Mounts: []launcher.Mount{{Source: data}}},
		"absolute path":       {Command: command, Mounts: []launcher.Mount{{Source: data, Target: "data"}}},
		"another's files":     {Command: command, Home: data + "/homes", Mounts: []launcher.Mount{{Source: link}}},
		"inside the writable": {Command: command, Mounts: []launcher.Mount{{Source: data, Writable: true}, {Source: "/opt", Target: data + "/x"}}},
	} {
		if _, err := NewManager(map[string]launcher.Config{"a": config}, zap.NewNop()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
}

func TestStart_GivesPathsAndAdviceOnlyToTheOperator(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	manager, err := NewManager(map[string]launcher.Config{"files": {Command: []string{missing}, Sandbox: new(false)}}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	limiter := processlimit.New(1) // each failed start must free the slot
	for name, want := range map[string]struct{ forModel, forOperator string }{
		"files": {"cannot start stdio:files", missing},
		"other": {`unknown launcher "other"`, "define it in the configuration"},
	} {
		var env Environment
		key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme"}, "stdio:"+name, messages.TransportStdio, env.Identity())
		if err != nil {
			t.Fatal(err)
		}
		permit, err := limiter.Take(key, "", env.Identity(), 1)
		if err != nil {
			t.Fatal(err)
		}
		_, err = manager.Start(key, env, permit)
		if !strings.Contains(err.Error(), want.forOperator) || modeltext.Of(err) != want.forModel {
			t.Errorf("the operator reads %q, and a model %q", err, modeltext.Of(err))
		}
	}
}

func TestNormalize_CopiesRedact(t *testing.T) {
	redact := true
	env := map[string]launcher.Value{"KEY": {Credential: "key", Redact: &redact}}
	copied := Normalize(map[string]launcher.Config{"s": {Env: env}}, ".")
	redact = false
	if !*copied["s"].Env["KEY"].Redact {
		t.Error("a change of the input turned off redaction in the copy")
	}
}

func TestResolve_RedactsALiteralThatLooksLikeASecret(t *testing.T) {
	const token = "q7Zk2Lw9XbT4mRv8"
	env, err := Resolve(t.Context(), launcher.Config{Env: map[string]launcher.Value{
		"GITHUB_TOKEN": {Value: token},
		"GITHUB_HOST":  {Value: "github.example.com"},
		"USE_TOKEN":    {Value: "sometimes"},
		"PROJECT_KEY":  {Value: "customer-support-desk", Redact: new(false)},
	}}, messages.Scope{Tenant: "acme"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(env.secrets) != 1 || env.secrets[0].Reveal() != token {
		t.Errorf("%d values are redacted, want only the token", len(env.secrets))
	}
	if env.Identity() != "" {
		t.Errorf("the pool key has changed, and has the identity %q", env.Identity())
	}
}
