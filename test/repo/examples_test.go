package repo_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// A page without files is a section of a guide, and belongs there.
func TestExamples_HaveMoreThanAPage(t *testing.T) {
	for _, page := range examplePages(t) {
		files, err := os.ReadDir(filepath.Dir(page))
		if err != nil || len(files) == 1 {
			t.Errorf("%s has no files to run: %v", page, err)
		}
	}
}

// A block of YAML that starts with a file's name, as in "# runtime.yaml", is an excerpt of that file.
func TestExamples_ShowTheirOwnFiles(t *testing.T) {
	found := 0
	for _, page := range examplePages(t) {
		for _, block := range harness.Fenced(harness.ReadFile(t, page), "yaml") {
			first, excerpt, _ := strings.Cut(block, "\n")
			if name, ok := strings.CutPrefix(first, "# "); ok {
				found++
				checkExcerpt(t, excerpt, harness.ReadFile(t, filepath.Join(filepath.Dir(page), name)))
			}
		}
	}
	if found == 0 {
		t.Error("found no excerpt")
	}
}

func examplePages(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob("examples/*/README.md")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no example: %v", err)
	}
	return paths
}
