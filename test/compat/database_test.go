package compat_test

import (
	"bytes"
	"compress/gzip"
	"database/sql"
	"errors"
	"io"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/journal/storetest"
)

// database holds a journal and a token store, in either a SQLite file or a PostgreSQL server.
type database struct {
	*sql.DB
	t         *testing.T
	url, file string
	server    *postgrestest.Server
	// copied means that the PostgreSQL database holds a copy of the SQLite fixture.
	copied bool
	// encrypted means that the processes on the database have the content key, and selects the encrypted fixtures.
	encrypted bool
	// tokenKey encrypts the stored secrets and grants. "" selects the default one.
	tokenKey string
	// selectors lists the classes of tools for which the processes on the database require approval.
	selectors string
}

func eachDatabase(t *testing.T, test func(*testing.T, *database)) {
	run := func(db *database, driver, source string) {
		var err error
		db.DB, err = sql.Open(driver, source)
		check(db.t, err)
		defer db.Close()
		test(db.t, db)
	}
	t.Run("sqlite", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "psych.db")
		run(&database{t: t, url: "sqlite:" + file, file: file}, "sqlite", file)
	})
	t.Run("postgres", func(t *testing.T) {
		server := postgrestest.Start(t)
		url := server.Database()
		run(&database{t: t, url: url, server: server}, "pgx", url+"?search_path=psych_journal")
	})
}

// open opens the journal with this build, which migrates it.
func (d *database) open() (store journal.Store) {
	d.t.Helper()
	var err error
	if d.server != nil {
		store, err = postgres.Open(d.t.Context(), d.url)
	} else {
		store, err = sqlite.Open(d.t.Context(), d.file)
	}
	check(d.t, err)
	d.t.Cleanup(func() { _ = store.Close() })
	return store
}

func (d *database) exec(statement string, arguments ...any) {
	d.t.Helper()
	_, err := d.Exec(statement, arguments...)
	check(d.t, err)
}

// endLeases ends the leases of killed processes, for which a test would otherwise wait ten seconds.
func (d *database) endLeases() {
	d.t.Helper()
	d.exec(`DELETE FROM owners WHERE owner <> 'newer-version'`)
}

// column returns the values of a query's only column.
func column[T any](d *database, query string) (values []T) {
	d.t.Helper()
	rows, err := d.Query(query)
	check(d.t, err)
	defer rows.Close()
	for rows.Next() {
		var value T
		check(d.t, rows.Scan(&value))
		values = append(values, value)
	}
	check(d.t, rows.Err())
	return values
}

// fixture returns the path of a release's file for this kind of database.
func (d *database) fixture(r release, suffix string) string {
	if d.encrypted {
		suffix = "encrypted." + suffix
	}
	if d.server != nil && !d.copied {
		return r.fixture("postgres." + suffix)
	}
	return r.fixture("sqlite." + suffix)
}

func (d *database) save(r release) {
	if d.server != nil {
		writeCompressed(d.t, d.fixture(r, "sql.gz"), d.server.Dump(path.Base(d.url)))
		return
	}
	d.exec(`VACUUM INTO $1`, d.file+".copy")
	writeCompressed(d.t, d.fixture(r, "db.gz"), readFile(d.t, d.file+".copy"))
}

func (d *database) restore(r release) {
	d.tokenKey = r.tokenKey()
	d.selectors = r.selectors()
	if d.server != nil {
		d.server.Do(path.Base(d.url), readCompressed(d.t, d.fixture(r, "sql.gz")))
	} else {
		writeFile(d.t, d.file, readCompressed(d.t, d.fixture(r, "db.gz")))
	}
}

func writeCompressed(t *testing.T, path, content string) {
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	_, err := io.WriteString(writer, content)
	check(t, errors.Join(err, writer.Close()))
	writeFile(t, path, compressed.String())
}

func readCompressed(t *testing.T, path string) string {
	reader, err := gzip.NewReader(strings.NewReader(readFile(t, path)))
	check(t, err)
	content, err := io.ReadAll(reader)
	check(t, err)
	return string(content)
}

// appendNow appends entries with the current time.
func appendNow(t *testing.T, store journal.Store, id string, after int64, entries ...journal.Entry) {
	t.Helper()
	records := storetest.Numbered(id, after, entries...)
	for i := range records {
		records[i].At = time.Now().UTC()
	}
	check(t, store.Append(t.Context(), id, after, records))
}
