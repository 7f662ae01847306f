package storecopy

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	journalpostgres "github.com/psych-systems/psych-go/journal/postgres"
)

func TestInventory_EveryKindIsCopiedOrExplained(t *testing.T) {
	// These rows only describe the limits of data in other rows' tables.
	parts := []string{"tool definitions", "a tenant's conversation files", "a principal's conversation files", "a principal's schedules"}
	omitted := []string{"stdio directories", "leases", "cluster members", "schema versions"}
	for _, row := range inventory.Rows {
		inTables := len(row.Tables) > 0 || row.Note != nil || row.Resource != "" || slices.Contains(parts, row.Name)
		if (row.NotCopied != "") != slices.Contains(omitted, row.Name) {
			t.Errorf("%q: NotCopied = %q; if that is intended, update this test and the manual", row.Name, row.NotCopied)
		}
		if !inTables && row.NotCopied == "" {
			t.Errorf("%q is in no table, so runtime copy would lose it", row.Name)
		}
	}
}

func TestCopy(t *testing.T) {
	server := postgrestest.Start(t)
	for name, test := range map[string]func(*fixture){
		"copies every table, column and counter": testEverything,
		"resumes inside a table":                 testResume,
		"restarts after the source has changed":  testRestart,
		"detects writes during the copy":         testConcurrentWrite,
		"detects a damaged target":               testVerification,
		"yields to a later attempt":              testTakeover,
		"rejects values without changing them":   testUnstorable,
		"rejects rows and columns":               testRejectedByServer,
		"rejects a source":                       testUnusableSource,
		"rejects a target that is in use":        testUsedTarget,
		"reports what it omits":                  testOmissions,
		"leaves the schema of a migration":       func(f *fixture) { testSchema(f, server) },
		"needs only to own the schemas":          func(f *fixture) { testSchemaOwner(f, server) },
		"works behind PgBouncer":                 func(f *fixture) { testPooler(f, server) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newFixture(t, server.Database()))
		})
	}
}

// testEverything fails if a new table, column or sequence is not copied, because it reads them from the databases.
func testEverything(f *fixture) {
	t := f.t
	// This record is as release 0.1.0 wrote it, and its predecessor is missing.
	f.exec(f.journal, `UPDATE records SET tracked = NULL, type = 'run_finished', body = x'' WHERE run = 2`)
	f.exec(f.journal, `UPDATE admin_resources SET data = iif(rowid = 1, NULL, x'')`)
	f.exec(f.journal, `UPDATE notes SET value = 'text' || char(0), name = CAST(name AS BLOB), expires_at = 9223372036854775807`)
	f.exec(f.journal, `UPDATE runs SET cost = 9e999 WHERE id = 2`)
	f.exec(f.journal, `UPDATE sqlite_sequence SET seq = 70`)
	f.exec(f.journal, `INSERT INTO owners (owner, until) VALUES ('stopped', 1)`)
	f.exec(f.tokens, `UPDATE token_sequence SET last = 70`)
	testfail.On(t, f.journal.Close()) // so that the log is written to the file
	before, err := os.ReadFile(f.options.Journal)
	testfail.On(t, err)

	result, err := Copy(t.Context(), f.options)
	testfail.On(t, err)
	if result.Runs != 3 || result.TokenRecords != 3 || len(f.notes) > 0 {
		t.Errorf("result = %+v, notes = %q", result, f.notes)
	}
	if after, _ := os.ReadFile(f.options.Journal); !slices.Equal(before, after) {
		t.Error("the source has changed")
	}
	f.journal = f.open("sqlite", f.options.Journal)
	f.wantEqual()
	compared := []string{"psych_journal.owners", "psych_journal.layout", "psych_tokens.layout"}
	f.eachTable(func(_ *sql.DB, _, target string) { compared = append(compared, target) })
	for _, table := range f.rows(f.target, `SELECT schemaname || '.' || tablename FROM pg_tables WHERE schemaname LIKE 'psych%'`) {
		if !slices.Contains(compared, table) {
			t.Errorf("%s has no counterpart in SQLite", table)
		}
	}
	for _, next := range f.rows(f.target, `SELECT sequencename, nextval(schemaname || '.' || sequencename) FROM pg_sequences`) {
		if !strings.HasSuffix(next, "|71") {
			t.Errorf("a sequence does not continue at 71: %s", next)
		}
	}
	if owners := f.rows(f.target, `SELECT owner FROM psych_journal.owners`); !slices.Equal(owners, []string{"newer-version"}) {
		t.Errorf("owners = %v", owners)
	}
	f.wantError(f.copy(), "not empty")
}

// at calls do once, when a phase of the next copy has processed a number of rows.
func (f *fixture) at(phase string, rows int64, do func()) {
	f.options.Progress = func(progress Progress) {
		if progress.Phase == phase && progress.Done >= rows && do != nil {
			once := do
			do = nil
			once()
		}
	}
}

// interrupt leaves an unfinished copy, which has the Runs and two batches of records.
func (f *fixture) interrupt() {
	f.t.Helper()
	f.addRecords()
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	f.at("copying", 400, cancel)
	if _, err := Copy(ctx, f.options); !errors.Is(err, context.Canceled) {
		f.t.Fatalf("the interrupted copy returned %v", err)
	}
	f.wantBlocked()
}

func testResume(f *fixture) {
	f.interrupt()
	other := newFixture(f.t, f.options.URL)
	other.wantError(other.copy(), "unfinished copy of another store", f.options.Journal)
	testfail.On(f.t, f.copy())
	f.wantNote("resuming an unfinished copy after 303 of")
	f.wantEqual()
}

func testRestart(f *fixture) {
	f.interrupt()
	f.exec(f.journal, `UPDATE records SET at = 0 WHERE seq = 1`)
	testfail.On(f.t, f.copy())
	f.wantNote("starts again")
	f.wantEqual()
}

func testConcurrentWrite(f *fixture) {
	for _, write := range []func(){
		func() { f.exec(f.journal, `UPDATE runs SET status = 'changed'`) },
		func() { f.exec(f.tokens, `UPDATE token_record SET version = version + 1`) },
	} {
		f.at("copying", 0, write)
		f.wantError(f.copy(), "changed during the copy")
		f.wantBlocked()
	}
	testfail.On(f.t, f.copy())
	f.wantEqual()
}

func testVerification(f *fixture) {
	for _, damage := range []string{
		`UPDATE psych_tokens.records SET value = value || '\x00'::bytea WHERE version = (SELECT min(version) FROM psych_tokens.records)`,
		`DELETE FROM psych_journal.records WHERE run = 3`,
	} {
		f.at("verifying", 0, func() { f.exec(f.target, damage) })
		f.wantError(f.copy(), "verification failed", "records")
		f.wantBlocked()
	}
	testfail.On(f.t, f.copy())
	f.wantEqual()
}

func testTakeover(f *fixture) {
	later := f.options
	f.at("copying", 0, func() {
		_, err := Copy(f.t.Context(), later)
		testfail.On(f.t, err)
	})
	f.wantError(f.copy(), "has taken over")
	f.wantEqual()
}

func testUnstorable(f *fixture) {
	for value, want := range map[string]string{
		`comment = 'private' || char(0) || 'b'`:      "the column comment of the table run_feedback has text with a NUL",
		`comment = 'private' || CAST(x'ff' AS TEXT)`: "invalid UTF-8",
		`comment = x'00'`:                            "NUL",
		`score = 1.5`:                                "the column score of the table run_feedback has a value that is not of the type INTEGER",
		`score = 'private'`:                          "not of the type INTEGER",
	} {
		f.exec(f.journal, `UPDATE run_feedback SET comment = '', score = 1`)
		f.exec(f.journal, `UPDATE run_feedback SET `+value+` WHERE run = 3`)
		err := f.copy()
		f.wantError(err, want, "run 3, tenant ")
		if strings.Contains(err.Error(), "private") {
			f.t.Errorf("the error quotes content: %v", err)
		}
	}
	f.wantUntouched()
}

func testRejectedByServer(f *fixture) {
	for _, test := range []struct{ change, undo, want string }{
		{`UPDATE runs SET format = 1 << 40`, `UPDATE runs SET format = 1`, "rejects a row of the table runs"},
		{`UPDATE notes SET name = hex(randomblob(4000))`, `UPDATE notes SET name = rowid`, "rejects a row of the table notes: index row"},
		{`INSERT INTO run_endings VALUES (99, 1, '')`, `DELETE FROM run_endings WHERE run = 99`, "rejects a row of the table run_endings"},
		{`ALTER TABLE notes ADD COLUMN mine TEXT`, `ALTER TABLE notes DROP COLUMN mine`, "mine"},
	} {
		f.exec(f.journal, test.change)
		f.wantError(f.copy(), test.want)
		f.wantBlocked()
		f.exec(f.journal, test.undo)
	}
	testfail.On(f.t, f.copy())
	f.wantEqual()
}

func testUnusableSource(f *fixture) {
	f.exec(f.journal, `UPDATE journal_schema SET version = version - 1`)
	f.wantError(f.copy(), "runtime migrate")
	f.exec(f.journal, `UPDATE journal_schema SET version = version + 2`)
	f.wantError(f.copy(), "newer version")
	f.options.Journal += ".missing"
	f.wantError(f.copy(), "does not exist")
	testfail.On(f.t, os.WriteFile(f.options.Journal, []byte("This is no database, but a text."), 0o600))
	f.wantError(f.copy(), "cannot read", "not a database")
	f.wantUntouched()
}

func testUsedTarget(f *fixture) {
	ctx := f.t.Context()
	store, err := journalpostgres.Open(ctx, f.options.URL)
	testfail.On(f.t, err)
	defer store.Close()
	_, err = store.Renew(ctx, "early", time.Hour)
	testfail.On(f.t, err)
	f.wantError(f.copy(), "being served")
	testfail.On(f.t, store.Leave(ctx, "early"))
	f.exec(f.target, `INSERT INTO psych_journal.notes VALUES ('', '', '', '', 0)`)
	f.wantError(f.copy(), "not empty", "notes")
	f.exec(f.target, `DELETE FROM psych_journal.notes`)

	f.at("copying", 0, func() {
		if _, err := store.Renew(ctx, "late", time.Hour); err == nil {
			f.t.Error("a process that had opened the target got a lease during the copy")
		}
	})
	testfail.On(f.t, f.copy())
	_, err = store.Renew(ctx, "late", time.Hour)
	testfail.On(f.t, err)
}

func testOmissions(f *fixture) {
	f.options.Tokens = ""
	f.exec(f.journal, `CREATE TABLE _replication (position INTEGER); INSERT INTO document_links VALUES ('sha256:2', 'deleted')`)
	result, err := Copy(f.t.Context(), f.options)
	if err != nil || result.Runs != 3 || result.TokenRecords != 0 {
		f.t.Fatalf("Copy = %+v, %v", result, err)
	}
	f.wantNote("_replication")
	f.wantNote("1 rows of document_links")
	if links := f.rows(f.target, `SELECT * FROM psych_journal.document_links`); len(links) != 3 {
		f.t.Errorf("links = %v", links)
	}
}

// testSchema checks that no part of the block remains, and that the triggers and the compression are on.
func testSchema(f *fixture, server *postgrestest.Server) {
	testfail.On(f.t, f.copy())
	migrated := newFixture(f.t, server.Database())
	testfail.On(f.t, errors.Join(migrated.migrate()))
	for _, query := range []string{
		`SELECT relnamespace::regnamespace::text, relname, relkind::text FROM pg_class WHERE relnamespace::regnamespace::text LIKE 'psych%'`,
		`SELECT proname FROM pg_proc WHERE pronamespace::regnamespace::text LIKE 'psych%'`,
		`SELECT conname, convalidated FROM pg_constraint WHERE connamespace::regnamespace::text LIKE 'psych%' AND contype <> 'n'`,
		`SELECT tgrelid::regclass::text, tgenabled::text FROM pg_trigger`,
		`SELECT objoid::regclass::text FROM pg_description WHERE description = 'zlib'`,
		`SELECT * FROM psych_journal.layout, psych_tokens.layout`,
	} {
		if got, want := f.rows(f.target, query), f.rows(migrated.target, query); !slices.Equal(got, want) {
			f.t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
}

func testSchemaOwner(f *fixture, server *postgrestest.Server) {
	database := path.Base(f.options.URL)
	server.Do(database, `CREATE ROLE copier LOGIN PASSWORD 'open'; ALTER ROLE copier SET extra_float_digits = -5`)
	address, err := url.Parse(f.options.URL + "?default_query_exec_mode=simple_protocol&application_name=mine")
	testfail.On(f.t, err)
	address.User = url.UserPassword("copier", "open")
	f.options.URL = address.String()
	f.wantError(f.copy(), "permission denied", "own the schemas")
	server.Do(database, `CREATE SCHEMA psych_journal AUTHORIZATION copier; CREATE SCHEMA psych_tokens AUTHORIZATION copier`)
	testfail.On(f.t, f.copy())
	f.wantEqual()
}

func testPooler(f *fixture, server *postgrestest.Server) {
	f.options.URL = server.PgBouncer()(f.options.URL)
	f.interrupt()
	testfail.On(f.t, f.copy())
	f.wantEqual()
}
