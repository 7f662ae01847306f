package bench_test

import (
	"crypto/rand"
	"database/sql"
	"encoding/base64"
	"path/filepath"
	"slices"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

var _ = registerGroup("store", func(t testing.TB, e effort) []row {
	server := postgrestest.Start(t)
	return slices.Concat(
		worstOf("Bytes stored by 100 follow-ups of 4 KB, against 10", onBothStores(t, e, server, measureFollowUps)...),
		worstOf("Growth of disk use under retention, and call latency during a sweep",
			onBothStores(t, e, server, measureRetention)...))
})

// onBothStores measures on SQLite and then on the PostgreSQL server.
func onBothStores(t testing.TB, e effort, server *postgrestest.Server, measure func(testing.TB, effort, *postgrestest.Server) []row) (rows []row) {
	for i, parts := range [][]row{measure(t, e, nil), measure(t, e, server)} {
		for _, part := range parts {
			part.measure += []string{"SQLite", "PostgreSQL"}[i]
			rows = append(rows, part)
		}
	}
	return rows
}

// sqlStore is an empty journal with direct access to its database.
type sqlStore struct {
	store interface {
		journal.Store
		journal.Searcher
		journal.Deleter
		journal.FeedbackStore
	}
	db       *sql.DB
	postgres bool
}

// newSQLStore creates a store on the PostgreSQL server, or in SQLite if server is nil.
func newSQLStore(t testing.TB, server *postgrestest.Server) sqlStore {
	s := sqlStore{postgres: server != nil}
	var err, dbErr error
	if s.postgres {
		url := server.Database()
		s.store, err = postgres.Open(t.Context(), url)
		s.db, dbErr = sql.Open("pgx", url+"?search_path=psych_journal")
	} else {
		file := filepath.Join(t.TempDir(), "psych.db")
		s.store, err = sqlite.Open(t.Context(), file)
		s.db, dbErr = sql.Open("sqlite", file+"?_pragma=cache_size(-200000)&_pragma=busy_timeout(60000)")
	}
	if err != nil || dbErr != nil {
		t.Fatal(err, dbErr)
	}
	t.Cleanup(func() { _, _ = s.store.Close(), s.db.Close() })
	return s
}

func (s sqlStore) exec(t testing.TB, statement string) {
	if _, err := s.db.Exec(statement); err != nil {
		t.Fatal(err)
	}
}

// megabytes is the size of all tables and indexes, including free pages.
func (s sqlStore) megabytes(t testing.TB) (size float64) {
	query := `SELECT page_count * page_size FROM pragma_page_count, pragma_page_size`
	if s.postgres {
		query = `SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relnamespace = 'psych_journal'::regnamespace AND relkind = 'r'`
	}
	if err := s.db.QueryRow(query).Scan(&size); err != nil {
		t.Fatal(err)
	}
	return size / 1e6
}

// incompressible returns about n bytes of random text.
func incompressible(n int) string {
	data := make([]byte, n*3/4)
	rand.Read(data)
	return base64.StdEncoding.EncodeToString(data)
}

func measureFollowUps(t testing.TB, _ effort, server *postgrestest.Server) []row {
	endpoint := modelAt(newPeer(t, kindStub).origin, 0, 0)
	// Database sizes are rounded up to whole pages. Storing several conversations keeps that rounding from
	// dominating the smaller measurement.
	conversations := sized(1, 3)
	stored := func(length int) float64 {
		s := newSQLStore(t, server)
		r := newRunsOf(t, spec.Spec{}, psych.Options{Store: s.store, Model: psych.OpenAI(endpoint, nil)})
		empty := s.megabytes(t)
		for range conversations {
			var last string
			for range length + 1 {
				run, err := r.runtime.Start(t.Context(), messages.Scope{Tenant: "acme"}, r.version, incompressible(4000), psych.Following(last))
				if err == nil {
					_, err = run.Wait(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
				last = run.ID()
			}
			records, err := s.store.Read(t.Context(), last, 0)
			if err != nil || len(records[0].Entry.(journal.RunStarted).History) != 2*length {
				t.Fatalf("the last Run lacks its history: %v", err)
			}
		}
		return (s.megabytes(t) - empty) / float64(conversations)
	}
	few, many := stored(sized(2, 10)), stored(sized(4, 100))
	return []row{atMost("", many/few, 12, times).with("%.2f MB against %.2f", many, few)}
}
