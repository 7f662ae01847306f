package sqlite_test

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
)

// execSQL modifies a file directly, bypassing its store.
func execSQL(t *testing.T, path, statements string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), statements); err != nil {
		t.Fatal(err)
	}
}

// The scheduler calls Orphans twice a second and on each admission, so its cost must not grow with the
// backlog.
func TestOrphans_CostIsIndependentOfBacklog(t *testing.T) {
	few, many := measureOrphans(t, 1000), measureOrphans(t, 20_000)
	for name, pages := range many {
		t.Logf("Orphans %s read %d pages, and %d with a large backlog", name, few[name], pages)
		if pages == 0 || pages > 2*few[name] { // a larger index has more levels
			t.Errorf("the cost of Orphans %s grows with the backlog", name)
		}
	}
}

// measureOrphans counts the pages that Orphans reads when one tenant has the given number of queued Runs.
func measureOrphans(t *testing.T, waiting int) map[string]int {
	path := filepath.Join(t.TempDir(), "psych.db")
	store := open(t, path)
	execSQL(t, path, fmt.Sprintf(`INSERT INTO runs (run_id, tenant, principal, spec, version, status, reason, expires_at, owner, started_at, changed_at)
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		SELECT 'flood' || i, 'flood', '', 's', 'v', 'running', '', 0, '', 0, 0 FROM n`, waiting))
	if err := store.Append(t.Context(), "late", 0, storetest.Numbered("late", 0, started(""))); err != nil {
		t.Fatal(err)
	}
	orphans := func(want, limit int, except ...string) func() {
		return func() {
			if found, err := store.Orphans(t.Context(), time.Now(), limit, except...); err != nil || len(found) != want {
				t.Errorf("%d Runs are found, not %d (%v)", len(found), want, err)
			}
		}
	}
	pagesRead := func() int {
		pages, err := store.PagesRead(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return pages
	}
	pagesRead() // so that all polls use one connection
	cost := map[string]int{}
	for name, poll := range map[string]func(){"for all": orphans(100, 100), "for others": orphans(1, 4000, "flood")} {
		poll() // the first one also reads the schema
		before := pagesRead()
		poll()
		cost[name] = pagesRead() - before
	}
	return cost
}

func TestOpen_MigratesSchema1(t *testing.T) {
	path := filepath.Join(t.TempDir(), "psych.db")
	execSQL(t, path, sqlite.FirstLayout+`UPDATE journal_schema SET version = 1;
		INSERT INTO runs VALUES (1, 'run', '', '', 's', 'v', 'running', '', 0, '', 0, 0)`)
	found, err := open(t, path).Orphans(t.Context(), time.Now(), 10)
	if err != nil || len(found) != 1 || found[0] != (journal.Orphan{RunID: "run"}) {
		t.Errorf("%+v, %v", found, err)
	}
}
