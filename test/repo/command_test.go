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
	checkExcerpt(t, harness.Fenced(guide, "go")[0], source)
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
	out := runOffline(t, dir, "set -e\nexport GOFLAGS=\"$(go env GOFLAGS) -ldflags=-s\"\n"+strings.Join(harness.Fenced(guide, "sh"), ""))
	// Only durations differ between executions.
	varying := regexp.MustCompile(`\d+(\.\d+)? ?m?s\b|[ \t]+`)
	checkExcerpt(t, varying.ReplaceAllString(harness.Fenced(guide, "text")[0], ""), varying.ReplaceAllString(out, ""))
}
