package repo_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "github.com/psych-systems/psych-go/approval/cel" // the example's configuration has a condition
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// The guide shows the files of examples/command. They build as a separate module, and print what the guide says.
func TestDocs_ExtendedCommandRuns(t *testing.T) {
	t.Parallel()
	guide, source := harness.ReadFile(t, "docs/guides/go-tools.md"), harness.ReadFile(t, "examples/command/main.go")
	if !strings.HasSuffix(source, "\n"+harness.Fenced(guide, "go")[0]) {
		t.Error("the guide's first program differs from examples/command/main.go")
	}
	dir := newModule(t, source)
	for _, name := range []string{"agent.yaml", "runtime.yaml", "script.yaml"} {
		text := harness.ReadFile(t, filepath.Join("examples/command", name))
		if !strings.Contains(guide, "```yaml\n"+text+"```") {
			t.Errorf("the guide does not show %s", name)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out := run(t, dir, "set -e\nexport GOFLAGS=\"$(go env GOFLAGS) -ldflags=-s\"\n"+strings.Join(harness.Fenced(guide, "sh"), ""))
	// Only IDs, hashes and durations differ between executions.
	varying := regexp.MustCompile(`run_\w+|\b[0-9a-f]{12,}\b|\d+(\.\d+)? ?m?s\b|\s+`)
	shown := harness.Fenced(guide, "text")[0]
	if !strings.Contains(varying.ReplaceAllString(out, ""), varying.ReplaceAllString(shown, "")) {
		t.Errorf("printed:\n%s\nwant:\n%s", out, shown)
	}
}
