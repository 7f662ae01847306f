package compat_test

import (
	"net/url"
	"path"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

// expectTriggers checks how many of the triggers for processes of schema 4 and earlier the journal has.
func (d *database) expectTriggers(when string, want int) {
	d.t.Helper()
	query := `SELECT name FROM sqlite_schema WHERE name IN ('track_record', 'track_details')`
	if d.server != nil {
		query = `SELECT tgname FROM pg_trigger WHERE tgname IN ('track_record', 'track_details')`
	}
	if got := column[string](d, query); len(got) != want {
		d.t.Errorf("%s, the journal has the triggers %v, want %d", when, got, want)
	}
}

// openExisting opens and closes the journal, as a command does that must not migrate it.
func (d *database) openExisting() {
	d.t.Helper()
	var store journal.Store
	var err error
	if d.server != nil {
		store, err = postgres.OpenExisting(d.t.Context(), d.url)
	} else {
		store, err = sqlite.OpenExisting(d.t.Context(), d.file)
	}
	check(d.t, err)
	check(d.t, store.Close())
}

func TestTriggers_AreDroppedOnlyIfThatIsHarmless(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(eighteenthRelease)
		db.endLeases()
		db.openExisting()
		db.expectTriggers("after OpenExisting", 2)

		db.setLease("owner_abc_s", time.Now().Add(time.Hour))
		db.open()
		db.expectTriggers("beside a process that is too old", 2)
		db.endLeases()

		if db.server != nil {
			openDuringBackup(t, db)
			db.expectTriggers("during a backup", 2)
			appendWithoutDDLRights(t, db)
			db.expectTriggers("for a role that does not own the tables", 2)
		}

		db.open()
		db.expectTriggers("after Open", 0)
	})
}

// openDuringBackup opens the journal while another session holds the lock that pg_dump takes.
func openDuringBackup(t *testing.T, db *database) {
	backup, err := db.BeginTx(t.Context(), nil)
	check(t, err)
	defer backup.Rollback()
	_, err = backup.Exec(`LOCK TABLE records IN ACCESS SHARE MODE`)
	check(t, err)
	db.open()
	if waiting := column[int](db, `SELECT count(*) FROM pg_locks WHERE relation = 'records'::regclass AND mode = 'AccessExclusiveLock'
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`)[0]; waiting > 0 {
		t.Error("Open has left a request for a lock, behind which all writers would wait")
	}
}

func appendWithoutDDLRights(t *testing.T, db *database) {
	db.server.Do(path.Base(db.url), `CREATE ROLE without_ddl LOGIN PASSWORD 'open';
		GRANT USAGE ON SCHEMA psych_journal TO without_ddl;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA psych_journal TO without_ddl;
		GRANT USAGE ON ALL SEQUENCES IN SCHEMA psych_journal TO without_ddl`)
	address, err := url.Parse(db.url)
	check(t, err)
	address.User = url.UserPassword("without_ddl", "open")
	store, err := postgres.Open(t.Context(), address.String())
	check(t, err)
	defer store.Close()
	appendNow(t, store, "new", 0, runStarted(t, "{name: support, model: {model: m}}"))
}

func TestRollingUpgrade_ReleaseNeedsNoTriggers(t *testing.T) {
	t.Parallel()
	released := lastRelease.binary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		running := serve(t, released, db, peers)
		running.authorize()
		running.completes(running.start("lookup"), "lookup done")

		store := db.open().(journal.Searcher)
		db.expectTriggers("beside the previous release", 0)
		for _, old := range []*process{running, serve(t, released, db, peers)} {
			old.completes(old.start("lookup"), "lookup done")
		}
		db.expectTriggers("after the previous release has started again", 0)
		found, err := store.Search(t.Context(), journal.Filter{Query: journal.Query{Tenant: "acme"}, Tool: "shop__lookup"})
		if err != nil || len(found) != 3 {
			t.Errorf("a search by tool found %d Runs, %v; want 3", len(found), err)
		}
	})
}
