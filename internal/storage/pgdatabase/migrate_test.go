package pgdatabase_test

import (
	"context"
	"path"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

// A writer locks two tables in the opposite order to the migration, which starts in between.
func TestOpen_MigrationDoesNotDeadlockWithWriter(t *testing.T) {
	server := postgrestest.Start(t)
	url := server.Database()
	files := fstest.MapFS{"migrations/1.sql": {Data: []byte(`CREATE TABLE test.records (n integer); CREATE TABLE test.runs (n integer)`)}}
	migrate := func() error {
		db, err := pgdatabase.Open(t.Context(), url, pgdatabase.Options{Schema: "test", Migrations: files})
		if err == nil {
			db.Close()
		}
		return err
	}
	writer, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close(t.Context())
	if err := migrate(); err != nil {
		t.Fatal(err)
	}
	if _, err := writer.Exec(t.Context(), `SET deadlock_timeout = '1ms'; BEGIN; INSERT INTO test.runs VALUES (1)`); err != nil {
		t.Fatal(err)
	}
	files["migrations/2.sql"] = &fstest.MapFile{Data: []byte(`CREATE INDEX ON test.records (n); CREATE INDEX ON test.runs (n)`)}
	migrated := make(chan error, 1)
	go func() { migrated <- migrate() }()
	for server.Count("postgres", `SELECT count(*) FROM pg_locks WHERE NOT granted`) == 0 && len(migrated) == 0 {
		time.Sleep(5 * time.Millisecond)
	}
	if _, err := writer.Exec(t.Context(), `INSERT INTO test.records VALUES (1); COMMIT`); err != nil {
		t.Errorf("the writer failed: %v", err)
	}
	if err := <-migrated; err != nil || server.Count(path.Base(url), `SELECT version FROM test.layout`) != 2 {
		t.Errorf("the migration failed: %v", err)
	}
}

func TestOpen_ReportsThatItWaitsForAnotherMigration(t *testing.T) {
	url := postgrestest.Start(t).Database()
	other, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close(t.Context())
	if _, err := other.Exec(t.Context(), `BEGIN; SELECT pg_advisory_xact_lock(hashtextextended('test', 0))`); err != nil {
		t.Fatal(err)
	}
	var reports []string
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	ctx = schemaversion.OnWait(ctx, func(message string) {
		reports = append(reports, message)
		other.Exec(t.Context(), `COMMIT`)
	})
	for range 2 { // the second call does not wait
		db, err := pgdatabase.Open(ctx, url, pgdatabase.Options{What: "the journal", Schema: "test", Migrations: fstest.MapFS{}})
		if err != nil {
			t.Fatal(err)
		}
		db.Close()
	}
	if len(reports) != 1 || !strings.Contains(reports[0], "locked the journal") {
		t.Errorf("the reports are %q", reports)
	}
}
