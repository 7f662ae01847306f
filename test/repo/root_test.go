package repo_test

import (
	"slices"
	"strings"
	"testing"
)

// The root package is the public API, and it stands on internal/. Code that needs it belongs beneath its user, as in
// cmd/internal, or else calls the engine.
func TestInternal_DoesNotImportTheRoot(t *testing.T) {
	checked := 0
	for _, pkg := range packages(t) {
		if !strings.HasPrefix(pkg.name(), "internal/") || strings.HasPrefix(pkg.name(), "internal/testutil/") {
			continue
		}
		checked++
		if slices.Contains(pkg.Imports, module) {
			t.Errorf("%s imports the root package: use internal/engine, or move it beneath its only user", pkg.name())
		}
	}
	if checked == 0 {
		t.Error("no internal package was found")
	}
}
