package commands_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// project is a directory in which the command runs with a minimal environment.
type project struct {
	t          *testing.T
	dir, stdin string
	env        []string
}

func newProject(t *testing.T, files map[string]string) *project {
	p := &project{t: t, dir: t.TempDir(), env: []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}}
	for name, content := range files {
		p.write(name, content)
	}
	return p
}

func (p *project) write(name, content string) {
	path := filepath.Join(p.dir, name)
	check(p.t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(p.t, os.WriteFile(path, []byte(content), 0o600))
}

func (p *project) read(name string) string {
	data, err := os.ReadFile(filepath.Join(p.dir, name))
	check(p.t, err)
	return string(data)
}

func (p *project) useModel(answers ...mcptest.ModelAnswer) *mcptest.Model {
	model := mcptest.NewModel(p.t, answers...)
	model.RequireKey("sk-test")
	p.env = append(p.env, "OPENAI_BASE_URL="+model.URL(), "OPENAI_API_KEY=sk-test")
	return model
}

// run returns the combined output of a command that must exit with code.
func (p *project) run(code int, args ...string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), testenv.RuntimeBinary(p.t), args...)
	cmd.Dir, cmd.Env, cmd.Stdin = p.dir, p.env, strings.NewReader(p.stdin)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		p.t.Fatalf("runtime %v: %v, want exit code %d\n%s", args, err, code, output)
	}
	omits(p.t, string(output), "hunter")
	return string(output)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("missing %q in:\n%s", part, text)
		}
	}
}

func omits(t *testing.T, text, part string) {
	t.Helper()
	if strings.Contains(text, part) {
		t.Errorf("unexpected %q in:\n%s", part, text)
	}
}
