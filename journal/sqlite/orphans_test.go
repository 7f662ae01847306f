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
	few, many := timeOrphans(t, 1000), timeOrphans(t, 20_000)
	for name, took := range many {
		if t.Logf("Orphans %s took %s, and %s with a large backlog", name, few[name], took); took > 10*few[name]+10*time.Millisecond {
			t.Errorf("Orphans %s took %s, and %s with a large backlog", name, few[name], took)
		}
	}
}

// timeOrphans measures Orphans when one tenant has the given number of queued Runs.
func timeOrphans(t *testing.T, waiting int) map[string]time.Duration {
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
	took := map[string]time.Duration{}
	for name, poll := range map[string]func(){"for all": orphans(100, 100), "for others": orphans(1, 4000, "flood")} {
		took[name] = time.Hour
		for range 5 {
			began := time.Now()
			poll()
			took[name] = min(took[name], time.Since(began))
		}
	}
	return took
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
