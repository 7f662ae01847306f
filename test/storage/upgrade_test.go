package storage_test

import (
	"fmt"
	"testing"
	"testing/fstest"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
)

func TestRuns_NegativeLimitListsAll(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		for _, s := range []store{db.a, memory.New(0)} {
			for i := range journal.DefaultLimit + 1 {
				check(write(t, s, fmt.Sprint("run", i), 0, epoch, start("acme", "crm")))
			}
			expect(t, "Runs", len(must(s.Runs(t.Context(), journal.Query{Limit: -1}))), journal.DefaultLimit+1)
		}
	})
}

func TestPostgres_MigrationSuspendsStatementTimeout(t *testing.T) {
	t.Parallel()
	db := must(pgdatabase.Open(t.Context(), postgrestest.Start(t).Database()+"?statement_timeout=5min", pgdatabase.Options{
		Schema: "test", Migrations: fstest.MapFS{
			"migrations/1.sql": {Data: []byte(`CREATE TABLE test.seen AS SELECT current_setting('statement_timeout') AS during`)},
		},
	}))
	defer db.Close()
	var during, after string
	check(db.Pool().QueryRow(t.Context(), `SELECT during, current_setting('statement_timeout') FROM test.seen`).Scan(&during, &after))
	expect(t, "timeouts", []string{during, after}, []string{"0", "5min"})
}
