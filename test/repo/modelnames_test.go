package repo_test

import (
	"path/filepath"
	"regexp"
	"testing"
)

// Vendors retire their models, and a reader who copies an example would then get an error. When the default model
// changes, this test lists the examples that still name another.
func TestDocs_NameCurrentModels(t *testing.T) {
	const smallModel = "gpt-6-luna"
	defaultModel := regexp.MustCompile(`DefaultModel += "(.+)"`).FindStringSubmatch(contentOf(t, "cmd/internal/scaffold/provider.go"))[1]
	files := pages(t)
	for _, pattern := range []string{"examples/*/agent.yaml", "examples/*/main.go", "console/pages/agent/build.js", "spec/model.go", "cmd/internal/cli/eval.go"} {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s matches no file: %v", pattern, err)
		}
		for _, path := range paths {
			files[path] = contentOf(t, path)
		}
	}
	// These pages describe earlier releases.
	delete(files, "CHANGELOG.md")
	delete(files, "docs/guides/upgrading.md")
	name := regexp.MustCompile(`\bgpt-\d([\w.-]*\w)?`)
	for path, content := range files {
		for _, found := range name.FindAllString(content, -1) {
			if found != defaultModel && found != smallModel {
				t.Errorf("%s names %s; use %s or %s", path, found, defaultModel, smallModel)
			}
		}
	}
}
