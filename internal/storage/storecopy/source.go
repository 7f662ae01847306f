package storecopy

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/secret"
)

// The schemas in PostgreSQL. The inventory also qualifies the names of SQLite's tables with them.
const (
	journalSchema = "psych_journal"
	tokenSchema   = "psych_tokens"
)

// tokenSchemaVersion is the only version of the token store's tables.
const tokenSchemaVersion = 1

// source is a snapshot of the stores. Only a rewrite has one in PostgreSQL.
type source struct {
	// tokens is nil if there is no token store.
	journal, tokens *file
	// tables holds the tables to copy, in the inventory's order.
	tables []*table
}

func openSource(ctx context.Context, options Options) (_ *source, err error) {
	s := &source{}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if s.journal, err = openFile(ctx, options.Journal, "journal_schema", sqljournal.NewestSchema()); err != nil {
		return nil, err
	}
	hasTokens, err := s.hasTokens(ctx, options)
	if err != nil {
		return nil, err
	}
	if hasTokens {
		if s.tokens, err = openFile(ctx, options.Tokens, "token_schema", tokenSchemaVersion); err != nil {
			return nil, err
		}
	}
	if err := s.checkStopped(ctx, options.Note); err != nil {
		return nil, err
	}
	for _, f := range s.files() {
		if err := f.startSnapshot(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.findTables(ctx, options.Note); err != nil {
		return nil, err
	}
	return s, nil
}

// checkStopped fails if a process serves the source.
func (s *source) checkStopped(ctx context.Context, note func(string, ...any)) error {
	alive, err := processes.Live(ctx, s.leases, func() { note("waiting for the lease of a stopped process to expire") })
	if len(alive) > 0 {
		return s.isServed()
	}
	return err
}

func (s *source) isServed() error {
	return interruption("%s is being served; stop every process that uses it, and run the command again", s.journal.path)
}

// hasTokens reports whether there is a token store. One in the journal's file has no tables until a process has opened it.
func (s *source) hasTokens(ctx context.Context, options Options) (bool, error) {
	if options.Tokens != options.Journal {
		return options.Tokens != "", nil
	}
	return s.journal.hasTable(ctx, "token_schema")
}

func (s *source) files() []*file {
	return slices.DeleteFunc(slices.Compact([]*file{s.journal, s.tokens}), func(f *file) bool { return f == nil })
}

func (s *source) close() {
	for _, f := range s.files() {
		f.close()
	}
}

func (s *source) leases(ctx context.Context) (leases []storeext.Lease, err error) {
	err = s.journal.query(ctx, func(rows *sql.Rows) error {
		lease, err := sqljournal.ScanLease(rows)
		leases = append(leases, lease)
		return err
	}, sqljournal.SelectLeases(s.journal.dialect))
	return leases, err
}

// findTables describes the tables to copy, and reports those that do not belong to the runtime.
func (s *source) findTables(ctx context.Context, note func(string, ...any)) error {
	known := map[string]bool{}
	for _, row := range inventory.Rows {
		for _, qualified := range row.Tables {
			schema, name, _ := strings.Cut(qualified, ".")
			known[name] = true
			f := map[string]*file{journalSchema: s.journal, tokenSchema: s.tokens}[schema]
			if f == nil || !slices.Contains(targetTables(), qualified) {
				continue
			}
			if qualified == tokenRecords {
				name = sqliteTokenRecords
			}
			t, err := describeTable(ctx, f, name, qualified)
			if err != nil {
				return err
			}
			s.tables = append(s.tables, t)
			if t.omitted > 0 {
				note("%d rows of %s are not copied, because they only refer to documents that were deleted", t.omitted, t.name)
			}
		}
	}
	for _, f := range slices.CompactFunc(s.files(), func(a, b *file) bool { return a.path == b.path }) {
		err := f.query(ctx, func(rows *sql.Rows) error {
			var name string
			err := rows.Scan(&name)
			if err == nil && !known[name] {
				note("the table %s in %s is not copied, because the runtime did not create it", name, f.path)
			}
			return err
		}, `SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'`)
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *source) result() (result Result) {
	for _, t := range s.tables {
		result.Rows += t.rows
		switch t.target {
		case journalSchema + ".runs":
			result.Runs = t.rows
		case tokenRecords:
			result.TokenRecords = t.rows
		}
	}
	return result
}

// fingerprint identifies the source's content. It needs the tables' checksums.
func (s *source) fingerprint() string {
	hash := sha256.New()
	for _, t := range s.tables {
		fmt.Fprintln(hash, t.target, t.columnNames(), t.checksum)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// lastID returns the highest ID that a journal table has ever assigned, even if that row was deleted.
func (s *source) lastID(ctx context.Context, table string) (int64, error) {
	if s.journal.dialect == sqljournal.Postgres {
		var sequence string
		if err := s.journal.Query(ctx, sqljournal.Into(&sequence), findSequence, journalSchema+"."+table); err != nil {
			return 0, err
		}
		return s.journal.lastOfSequence(ctx, sequence)
	}
	return s.journal.number(ctx, `SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = ?`, table)
}

// lastTokenVersion returns the highest version that the token store has ever assigned.
func (s *source) lastTokenVersion(ctx context.Context) (int64, error) {
	if s.tokens == nil {
		return 0, nil
	}
	if s.tokens.dialect == sqljournal.Postgres {
		return s.tokens.lastOfSequence(ctx, tokenCounter)
	}
	return s.tokens.number(ctx, `SELECT last FROM token_sequence`)
}

// endSnapshot returns an error if another process has written to the source since the snapshot started. The copy would
// lack those writes, and a read-only connection cannot prevent them.
func (s *source) endSnapshot(ctx context.Context) error {
	for _, f := range s.files() {
		if _, err := f.conn.ExecContext(ctx, `ROLLBACK`); err != nil {
			return f.unreadable(err)
		}
		version, err := f.number(ctx, selectDataVersion)
		if err != nil {
			return err
		}
		if version != f.dataVersion {
			return interruption("%s changed during the copy; stop every process that uses it, and run the command again", f.path)
		}
	}
	return nil
}

// retire ends the snapshot of a rewrite, and marks the source so that no process repeats its pending work. It fails if the source
// has changed.
func (s *source) retire(ctx context.Context, note func(string, ...any)) error {
	if s.journal.dialect == sqljournal.Postgres {
		return s.retirePostgres(ctx, note)
	}
	if err := s.endSnapshot(ctx); err != nil {
		return err
	}
	// Only the last connection removes the write-ahead log, and a read-only one cannot. If the log stayed, and the operator gave
	// the new file the old name, SQLite would apply the old file's pages to it.
	s.close()
	if err := sqliteconn.Mark(ctx, s.journal.path, storeext.MarkedAsCopied); err != nil {
		note("cannot mark %s as copied (%v); move it away, because a process that serves it would repeat the new store's work", s.journal.path, err)
	}
	return ctx.Err()
}

// selectDataVersion returns a number that changes when another connection commits.
const selectDataVersion = `PRAGMA data_version`

// file is a read-only connection to a SQLite file, or a connection to a PostgreSQL database.
type file struct {
	// path is absolute, or a URL without a password.
	path    string
	dialect sqljournal.Dialect
	// server is nil for SQLite.
	server *pgdatabase.Database
	db     *sql.DB
	conn   *sql.Conn
	// dataVersion is the result of selectDataVersion in the snapshot.
	dataVersion int64
	// isEncrypted means that the store has a content key.
	isEncrypted bool
}

// openFile opens a store, and checks that the table versionTable holds the current schema version.
func openFile(ctx context.Context, path, versionTable string, current int) (*file, error) {
	f, err := connectToFile(ctx, path)
	if err != nil {
		return nil, err
	}
	if err := f.checkVersion(ctx, versionTable, current); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func connectToFile(ctx context.Context, path string) (_ *file, err error) {
	f := &file{dialect: sqljournal.SQLite}
	if f.path, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	if _, err := os.Stat(f.path); errors.Is(err, fs.ErrNotExist) {
		return nil, rejection("cannot copy %s: it does not exist; check --config, or create it with: runtime migrate", f.path)
	}
	if f.db, err = sqliteconn.OpenReadOnly(f.path); err != nil {
		return nil, f.unreadable(err)
	}
	if f.conn, err = f.db.Conn(ctx); err != nil {
		_ = f.db.Close()
		return nil, f.unreadable(err)
	}
	return f, nil
}

func (f *file) checkVersion(ctx context.Context, versionTable string, current int) error {
	hasTable, err := f.hasTable(ctx, versionTable)
	if err != nil {
		return err
	}
	var stored int64
	if hasTable {
		if stored, err = f.number(ctx, `SELECT version FROM `+versionTable); err != nil {
			return err
		}
	}
	version, mark := schemaversion.Split(int(stored))
	f.isEncrypted = mark != 0
	switch {
	case version < current:
		return rejection("cannot copy %s: %v", f.path, &schemaversion.TooOld{Stored: version, Current: current})
	case version > current:
		return rejection("cannot copy %s: %v", f.path, schemaversion.TooNew(sqlitefile.ErrNewer, version, current))
	default:
		return nil
	}
}

func (f *file) hasTable(ctx context.Context, name string) (bool, error) {
	tables, err := f.number(ctx, f.dialect.Pick(`SELECT count(*) FROM sqlite_schema WHERE name = $1`, `SELECT count(to_regclass($1))`), name)
	return tables > 0, err
}

// Query implements [sqljournal.Querier].
func (f *file) Query(ctx context.Context, each func(sqljournal.Row) error, query string, args ...any) error {
	return f.query(ctx, func(rows *sql.Rows) error { return each(rows) }, f.translate(query), args...)
}

// translate adapts a statement of package sqljournal to the file's dialect.
func (f *file) translate(statement string) string {
	return f.dialect.Pick(withoutSchema(statement), statement)
}

func withoutSchema(statement string) string {
	return strings.ReplaceAll(statement, journalSchema+".", "")
}

func (f *file) startSnapshot(ctx context.Context) (err error) {
	// SQLite takes the snapshot at the transaction's first read.
	if _, err := f.conn.ExecContext(ctx, `BEGIN; SELECT count(*) FROM sqlite_schema`); err != nil {
		return f.unreadable(err)
	}
	f.dataVersion, err = f.number(ctx, selectDataVersion)
	return err
}

func (f *file) query(ctx context.Context, each func(*sql.Rows) error, query string, args ...any) error {
	rows, err := f.conn.QueryContext(ctx, query, args...)
	if err != nil {
		return f.unreadable(err)
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		if err := each(rows); err != nil {
			return f.unreadable(err)
		}
	}
	return f.unreadable(rows.Err())
}

func (f *file) number(ctx context.Context, query string, args ...any) (number int64, err error) {
	err = f.conn.QueryRowContext(ctx, query, args...).Scan(&number)
	return number, f.unreadable(err)
}

// unreadable describes an error of the driver. It returns nil for nil.
func (f *file) unreadable(err error) error {
	if err == nil {
		return nil
	}
	return failure.New(failure.KindInternal, fmt.Sprintf("cannot read %s: %v", f.path, err), err)
}

func (f *file) close() {
	_ = f.conn.Close() // nothing was written
	_ = f.db.Close()
	if f.server != nil {
		f.server.Close()
	}
}

// TryKeys returns the error with which a SQLite journal would not open with the given content keys. It only reads the file, and
// ignores all other errors.
func TryKeys(ctx context.Context, path string, keys []secret.Text) error {
	f, err := connectToFile(ctx, path)
	if err != nil {
		return nil // that says nothing about the keys
	}
	defer f.close()
	return sqljournal.TryKeys(ctx, f, keys)
}
