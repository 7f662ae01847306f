// Package journalfile gives tests an empty SQLite journal, without running its migrations each time.
package journalfile

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

// empty holds the file of a new journal, which is much faster to copy than to create.
var empty atomic.Pointer[[]byte]

// New returns the path of an empty journal in a temporary directory.
func New(tb testing.TB) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "psych.db")
	if empty.Load() == nil {
		store, err := sqlite.Open(tb.Context(), path)
		testfail.On(tb, err)
		testfail.On(tb, store.Close())
		content, err := os.ReadFile(path)
		testfail.On(tb, err)
		empty.Store(&content)
	}
	testfail.On(tb, os.WriteFile(path, *empty.Load(), 0o600))
	return path
}
