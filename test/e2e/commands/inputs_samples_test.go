package commands_test

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

func samples(t *testing.T) *project {
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	p := newProject(t, nil)
	check(t, os.CopyFS(p.dir, os.DirFS(filepath.Join(root, "inputs"))))
	return p
}

func TestSamples_ConfigurationFilesAreParsed(t *testing.T) {
	p := samples(t)
	contains(t, p.run(2, "check", "config-env.yaml"), "DATABASE_URL is not set")
	t.Setenv("DATABASE_URL", "postgres://h/d")
	for name, plain := range map[string]string{
		"16MiB":      "catalogue: {max_response_bytes: 16777216}",
		"7d":         "approvals: {expire_after: 168h}",
		"anchor":     "tenants: {a: {allow: {x: [y]}}, b: {allow: {x: [y]}}}",
		"env":        "store: postgres://h/d",
		"postgresql": "store: postgres://u@127.0.0.1:21432/d",
	} {
		got, err := config.Parse("f", []byte(p.read("config-"+name+".yaml")))
		if want, _ := config.Parse("f", []byte(plain)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s = %+v, %v", name, got, err)
		}
	}
	model := p.useModel(mcptest.Say("done"))
	p.write("key.yaml", strings.Replace(p.read("config-env-key.yaml"), "http://127.0.0.1:21001/v1", model.URL(), 1))
	contains(t, p.run(0, "run", "spec-model-string.yaml", "--config", "key.yaml", "--input", "hi"), "done")
}

func TestSamples_SecretsFilesResolve(t *testing.T) {
	p := samples(t)
	t.Setenv("TOKEN", "abc")
	for _, name := range []string{"secrets-var.yaml", "secrets-newline.yaml"} {
		file := secret.NewFile(filepath.Join(p.dir, name), secret.NewIdentities(secret.Text{}))
		if got, err := file.Resolve(t.Context(), messages.Scope{Tenant: "acme"}, "k"); got.Value.Reveal() != "abc" {
			t.Errorf("%s = %q, %v", name, got.Value.Reveal(), err)
		}
	}
}

func TestSamples_SpecsAreAcceptedOrExplained(t *testing.T) {
	t.Parallel()
	p := samples(t)
	for name, model := range map[string]string{"spec-utf16.yaml": "m", "spec-model-string.yaml": "gpt-5"} {
		p.write("plain.yaml", "name: a\nmodel: {model: "+model+"}")
		contains(t, p.run(0, "check", name), p.run(0, "check", "plain.yaml"))
	}
	contains(t, p.run(2, "check", "spec-empty-name.yaml"), "name is required")
	contains(t, p.run(2, "check", "mcp.json"), "init --from")
	contains(t, p.run(0, "init", "new", "--from", "mcp.json"), "1 server: ev")
	p.run(0, "check", "new")
}
