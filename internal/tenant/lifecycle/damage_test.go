package lifecycle

import (
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// damagedStore is an encrypted store whose rows a test can change.
type damagedStore struct {
	*orderedStore
	db *sql.DB
}

func eachDamagedStore(t *testing.T, test func(*testing.T, damagedStore)) {
	key := secret.NewText("a content key of some length")
	run := func(t *testing.T, store journal.Store, driver, source string) {
		defer store.Close()
		db, err := sql.Open(driver, source)
		testfail.On(t, err)
		defer db.Close()
		s := damagedStore{&orderedStore{Store: store, t: t, dependents: map[string][]string{}, cancelled: map[string]bool{}}, db}
		s.fill()
		test(t, s)
	}
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "psych.db")
		store, err := sqlite.OpenEncrypted(t.Context(), path, key)
		testfail.On(t, err)
		run(t, store, "sqlite", path+"?_pragma=busy_timeout(20000)")
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		url := postgrestest.Start(t).Database()
		store, err := postgres.OpenEncrypted(t.Context(), url, key)
		testfail.On(t, err)
		run(t, store, "pgx", url+"?search_path=psych_journal")
	})
}

func (s damagedStore) change(statement, id string) {
	_, err := s.db.Exec(statement+` IN (SELECT id FROM runs WHERE run_id = $1)`, id)
	testfail.On(s.t, err)
}

func (s damagedStore) fill() {
	const damage = `UPDATE records SET body = substr(body, 1, 30) WHERE seq = 1 AND run`
	wait := journal.Suspended{Reason: journal.ReasonAuthorization, Server: "crm"}
	s.first = journal.RunStarted{Scope: messages.Scope{Tenant: "globex", Principal: "ann"}, Spec: "support", Version: "v1", Definition: []byte(`{}`)}
	s.add("foreign", 0, s.first, wait)
	s.first.Scope.Tenant = "acme"
	for _, id := range []string{"intact", "waiting", "newer", "unknown"} {
		s.add(id, 0, s.first, wait)
	}
	s.addTree("root", 2)
	s.addTree("parent", 1)
	for _, id := range []string{"foreign", "newer", "root", runstore.ChildID("parent", 1)} {
		s.change(damage, id)
	}
	s.change(`UPDATE records SET body = substr(body, 1, 30) WHERE seq = 2 AND run`, "waiting")
	s.change(`UPDATE runs SET format = 999 WHERE id`, "newer")
	s.change(`UPDATE records SET type = 'suspended@999' WHERE seq = 2 AND run`, "unknown")
}

// wantUnfinished checks that the store has exactly the given Runs, and that all of them still wait.
func (s damagedStore) wantUnfinished(want ...string) {
	runs, err := s.Runs(s.t.Context(), journal.Query{})
	testfail.On(s.t, err)
	var got []string
	for _, run := range runs {
		got = append(got, run.RunID)
		if run.Status != journal.StatusSuspended {
			s.t.Errorf("%s is %s", run.RunID, run.Status)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Errorf("the store has %q, want %q", got, want)
	}
}

func TestErasure_RemovesDamagedRuns(t *testing.T) {
	eachDamagedStore(t, func(t *testing.T, s damagedStore) {
		manager := &Manager{Store: s.Store, Features: storeext.Resolve(s.Store)}
		p := pass{Manager: manager, Erasure: registry.Erasure{Scope: messages.Scope{Tenant: "acme"}}}
		if _, isNewer := errors.AsType[*journal.NewerFormat](p.eraseRuns(t.Context())); !isNewer {
			t.Error("the erasure does not report the Runs of a newer release")
		}
		s.wantUnfinished("foreign", "newer", "unknown")
	})
}

func TestDelete_RemovesDamagedRuns(t *testing.T) {
	eachDamagedStore(t, func(t *testing.T, s damagedStore) {
		features := storeext.Resolve(s.Store)
		remove := func(id string) error {
			return runstore.Delete(t.Context(), s.Store, features, features.Admin, s.first.Scope, id)
		}
		for _, id := range []string{"intact", "parent", "unknown"} {
			if err := remove(id); !errors.Is(err, journal.ErrUnfinished) {
				t.Errorf("deleting %s returned %v", id, err)
			}
		}
		if _, isNewer := errors.AsType[*journal.NewerFormat](remove("newer")); !isNewer {
			t.Error("the damaged Run of a newer release is not left alone")
		}
		_ = runstore.Cancel(t.Context(), s.Store, "parent", "ann") // it cannot stop the damaged sub-agent
		for _, id := range []string{"waiting", "root", "parent"} {
			testfail.Note(t, remove(id))
		}
		s.wantUnfinished("foreign", "intact", "newer", "unknown")
	})
}
