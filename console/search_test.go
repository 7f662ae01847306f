package console_test

import (
	"path/filepath"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/secret"
)

func TestSearch_LooksUpAPastedRunID(t *testing.T) {
	s := newFixture(t)
	scenario(t, s.signIn("cho", drive.Look{}), "search.js", "pasteRunIDs", nil, nil)
}

func TestSearch_FindsOnlyIDsInAnEncryptedStore(t *testing.T) {
	chromium := useBrowser(t)
	store, err := sqlite.OpenEncrypted(t.Context(), filepath.Join(t.TempDir(), "runs.db"), secret.NewText("a content key of some length"))
	if err != nil {
		t.Fatal(err)
	}
	scenario(t, newFixtureWith(t, chromium, store).signIn("cho", drive.Look{}), "search.js", "findEncryptedRuns", nil, nil)
}
