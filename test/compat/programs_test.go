package compat_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A program that follows the last release's docs must keep building. This test compiles that release's examples, and the
// complete programs in its docs, in a separate module. It links nothing.
func TestPrograms_OfTheLastReleaseStillBuild(t *testing.T) {
	testenv.Heavy(t, "builds another module")
	t.Parallel()
	testenv.DependOnSources("faults", "mcptest", "psychtest")
	testenv.DownloadModules(t)
	released := testenv.ReleasedSource(t, testenv.LastRelease)
	module := t.TempDir()
	copyExamples(t, released, module)
	copyExampleTests(t, released, module)
	copyDocumentedPrograms(t, released, module)

	// In a workspace, the module has this checkout's dependencies, and shares its compiled packages in the build cache.
	writeFile(t, filepath.Join(module, "go.mod"), "module example.com/released\n\ngo 1.27\n")
	for _, args := range [][]string{
		{"work", "init", ".", testenv.Path()},
		{"list", "-export", "-test", "./..."},
	} {
		command := exec.CommandContext(t.Context(), "go", args...)
		command.Dir = module
		command.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK="+filepath.Join(module, "go.work"))
		command.Env = append(command.Env, testenv.GoOffline()...)
		output, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("go %s: %v\n%s", args[0], err, output)
		}
		t.Logf("%s", output)
	}
}

// privateHelper matches the import of a package that only the repository's own tests use.
var privateHelper = regexp.MustCompile(`psych-go/internal/`)

// copyExamples copies the directory examples. It omits the tests of an example if they use a private helper.
func copyExamples(t *testing.T, released, module string) {
	examples := filepath.Join(module, "examples")
	check(t, os.CopyFS(examples, os.DirFS(filepath.Join(released, "examples"))))
	for _, example := range mustMatch(t, examples, "*") {
		tests, _ := filepath.Glob(filepath.Join(example, "*_test.go"))
		if !slices.ContainsFunc(tests, func(file string) bool { return privateHelper.MatchString(readFile(t, file)) }) {
			continue
		}
		for _, file := range tests {
			check(t, os.Remove(file))
		}
	}
}

// copyExampleTests copies the examples that appear in the root package's documentation.
func copyExampleTests(t *testing.T, released, module string) {
	for _, file := range mustMatch(t, released, "example*_test.go") {
		writeFile(t, filepath.Join(module, "root", filepath.Base(file)), readFile(t, file))
	}
}

func copyDocumentedPrograms(t *testing.T, released, module string) {
	count := 0
	for _, page := range slices.Concat(mustMatch(t, released, "*.md"), mustMatch(t, released, "docs/*/*.md")) {
		for i, block := range harness.Fenced(readFile(t, page), `go(?: \w+)?`) {
			if strings.Contains("\n"+block, "\npackage main\n") {
				writeFile(t, filepath.Join(module, "docs", fmt.Sprintf("%s%d", filepath.Base(page), i), "main.go"), block)
				count++
			}
		}
	}
	if count == 0 {
		t.Fatal("the docs have no complete program")
	}
}

// mustMatch returns the files of a directory that match a pattern. There must be at least one.
func mustMatch(t *testing.T, directory, pattern string) []string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(directory, pattern))
	if len(files) == 0 {
		t.Fatalf("nothing in %s matches %s", directory, pattern)
	}
	return files
}
