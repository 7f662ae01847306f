package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// keyedDirectory returns a deployment with two configurations for one store: runtime.yaml has a content key, and plain.yaml has none.
func keyedDirectory(t *testing.T) string {
	const plain = "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\n"
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": plain + "secrets: {file: secrets.yaml, content_key: content}",
		"plain.yaml":   plain,
		"script.yaml":  "turns: [{text: done}]",
		"agent.yaml":   "{name: agent, model: m}",
	})
	testfail.On(t, os.WriteFile(filepath.Join(dir, "secrets.yaml"), []byte(`"*": {"*": {content: a content key of some length}}`), 0o600))
	return dir
}

func TestContentKey_CompletesARunID(t *testing.T) {
	t.Parallel()
	dir := keyedDirectory(t)
	runIn(t, dir, "run", "agent.yaml", "--input", "Hi.")
	listing, stderr := runIn(t, dir, "runs", "ls")
	id := regexp.MustCompile(`run_\w+`).FindString(listing)
	if id == "" {
		t.Fatalf("there is no Run: %s", stderr)
	}
	if stdout, stderr := runIn(t, dir, "runs", "show", id[:10]); !strings.Contains(stdout, id) {
		t.Errorf("runs show %s printed %q and %q", id[:10], stdout, stderr)
	}
	if _, stderr := runIn(t, dir, "runs", "ls", "--search", "run_code"); !strings.Contains(stderr, "cannot search by text") {
		t.Errorf("a search by text printed %q", stderr)
	}
}

func TestContentKey_IsNotAppliedByCommandsThatExecuteNoRuns(t *testing.T) {
	t.Parallel()
	dir := keyedDirectory(t)
	runIn(t, dir, "run", "agent.yaml", "--input", "Hi.", "--config", "plain.yaml")
	for _, step := range []struct {
		command  string
		encrypts bool
	}{{"runs ls", false}, {"admin export local", false}, {"migrate", true}} {
		if stdout, stderr := runIn(t, dir, strings.Fields(step.command)...); stdout == "" {
			t.Errorf("%s printed only %q", step.command, stderr)
		}
		if _, stderr := runIn(t, dir, "runs", "ls", "--config", "plain.yaml"); strings.Contains(stderr, "the store is encrypted") != step.encrypts {
			t.Fatalf("after %s, a command without the key printed %q", step.command, stderr)
		}
	}
}
