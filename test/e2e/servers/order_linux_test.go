package servers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/spec"
)

// The server reads, changes and rewrites the whole file for each edit. Of overlapping edits it keeps one, and reports
// success for all.
func TestServerFilesystem_KeepsEveryEditOfOneResponse(t *testing.T) {
	testenv.Heavy(t, "needs bwrap and npm")
	t.Parallel()
	server, dir := realLauncher(t, "files")
	runtime := harness.Start(t, psych.Options{
		Launchers: map[string]launcher.Config{"local": server},
		Tenants:   map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}},
		MCP:       &psych.MCP{ConnectTimeout: 2 * time.Minute},
		Approvals: harness.NoApprovals,
		Model:     psych.UseModel(harness.ScriptFollower{}),
	})
	version := harness.Agent(t, nil, spec.Server{Name: "s", Launcher: "local", Preload: new(true)})
	for i := range 20 {
		name := fmt.Sprint("note", i)
		calls := []string{fmt.Sprintf(`s__write_file {"path":"/data/%s","content":"one two three"}`, name)}
		for _, word := range []string{"one", "two", "three"} {
			calls = append(calls, fmt.Sprintf(`s__edit_file {"path":"/data/%s","edits":[{"oldText":%q,"newText":%q}]}`, name, word, strings.ToUpper(word)))
		}
		calls = append(calls, fmt.Sprintf(`s__read_text_file {"path":"/data/%s"}`, name))
		run, err := runtime.Start(t.Context(), ann, version, harness.Script(calls))
		if err != nil {
			t.Fatal(err)
		}
		results := harness.Follow(t, run).End.Text
		files, _ := filepath.Glob(filepath.Join(dir, "data", "files", "*", "*", name))
		if len(files) != 1 || readText(t, files[0]) != "ONE TWO THREE" || !strings.HasSuffix(results, "\nONE TWO THREE") {
			t.Fatalf("the files are %v, and the model got these results:\n%s", files, results)
		}
	}
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
