package storage_test

import (
	"crypto/sha256"
	"database/sql"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
)

type store interface {
	journal.Store
	journal.Searcher
	journal.Deleter
	journal.Grouper
	journal.FeedbackStore
}

// database is a journal that two nodes share.
type database struct {
	*sql.DB
	a, b store
	// file is empty for PostgreSQL.
	file string
}

func eachDatabase(t *testing.T, test func(*testing.T, *database)) {
	t.Parallel()
	run := func(t *testing.T, db *database) {
		defer db.Close()
		defer db.a.Close()
		defer db.b.Close()
		test(t, db)
	}
	t.Run("sqlite", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "psych.db")
		run(t, &database{must(sql.Open("sqlite", file)), must(sqlite.Open(t.Context(), file)), must(sqlite.Open(t.Context(), file)), file})
	})
	t.Run("postgres", func(t *testing.T) {
		url := postgrestest.Start(t).Database()
		run(t, &database{openPostgres(url).DB, must(postgres.Open(t.Context(), url)), must(postgres.Open(t.Context(), url)), ""})
	})
}

// openPostgres connects to a journal as another client would.
func openPostgres(url string) *database {
	return &database{DB: must(sql.Open("pgx", url+"?search_path=psych_journal"))}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func (d *database) number(query string) (n int) {
	check(d.QueryRow(query).Scan(&n))
	return n
}

func (d *database) expectEmpty(t *testing.T) {
	t.Helper()
	for _, table := range []string{
		"runs", "records", "documents", "run_documents", "document_links", "run_labels", "released_documents", "unindexed_runs",
		"run_endings", "run_feedback", "undetailed_runs",
	} {
		if n := d.number(`SELECT count(*) FROM ` + table); n > 0 {
			t.Errorf("%s has %d rows, want 0", table, n)
		}
	}
}

var (
	epoch     = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	completed = journal.RunFinished{State: journal.StateCompleted}
)

func minute(n int) time.Time { return epoch.Add(time.Duration(n) * time.Minute) }

func start(tenant, spec string) journal.RunStarted {
	return journal.RunStarted{
		Scope: messages.Scope{Tenant: tenant}, Spec: spec, Definition: []byte(spec), Version: fmt.Sprintf("%x", sha256.Sum256([]byte(spec))),
	}
}

func write(t *testing.T, s store, id string, after int64, at time.Time, entries ...journal.Entry) error {
	records := storetest.Numbered(id, after, entries...)
	for i := range records {
		records[i].At = at
	}
	return s.Append(t.Context(), id, after, records)
}

func erase(t *testing.T, s store, tenant string) {
	for deleted := 1; deleted > 0; {
		deleted = must(s.DeleteRuns(t.Context(), journal.Deletion{Tenant: tenant}))
	}
}
