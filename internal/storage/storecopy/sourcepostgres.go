package storecopy

import (
	"context"
	"database/sql"
	"strings"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/pgurl"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// sourceLock names the advisory lock that a rewrite holds in its source.
const sourceLock = "psych rewrite source"

// beginRead starts the transaction in which a database is read. It is idle while the other database is at work.
const beginRead = beginWrite + `; SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL jit = off`

// retireLeases keeps processes from starting on a store that has been rewritten, because none works without a lease. The server's
// error names the constraint. The tables stay readable.
const retireLeases = `ALTER TABLE psych_journal.owners DROP CONSTRAINT IF EXISTS replaced_by_runtime_rewrite,
	ADD CONSTRAINT replaced_by_runtime_rewrite CHECK (owner = 'newer-version') NOT VALID`

// openPostgres starts a transaction in a database that has a journal. The result has no tables yet.
func openPostgres(ctx context.Context, url string) (_ *source, err error) {
	database, err := pgdatabase.Open(ctx, url, pgdatabase.Options{What: "the journal"})
	if err != nil {
		return nil, err
	}
	f := &file{path: pgurl.WithoutPasswords(url), dialect: sqljournal.Postgres, server: database, db: stdlib.OpenDBFromPool(database.Pool())}
	if f.conn, err = f.db.Conn(ctx); err != nil {
		_ = f.db.Close()
		database.Close()
		return nil, f.unreadable(err)
	}
	s := &source{journal: f}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if _, err := f.conn.ExecContext(ctx, beginRead); err != nil {
		return nil, f.unreadable(err)
	}
	hasTokens, err := f.hasTable(ctx, tokenRecords)
	if err != nil {
		return nil, err
	}
	if hasTokens {
		s.tokens = f
		if err := f.checkVersion(ctx, tokenSchema+".layout", tokenSchemaVersion); err != nil {
			return nil, err
		}
	}
	return s, f.checkVersion(ctx, journalSchema+".layout", sqljournal.NewestSchema())
}

// lockPostgresSource opens a source that no process serves. Until it is closed, others can read it, but not write it.
func lockPostgresSource(ctx context.Context, url string, note func(string, ...any)) (_ *source, err error) {
	s, err := openPostgres(ctx, url)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if err := s.checkStopped(ctx, note); err != nil {
		return nil, err
	}
	tables := append(s.postgresTables(), journalSchema+".owners")
	//nolint:gosec // the tables are our own
	script := `SELECT pg_advisory_xact_lock(hashtextextended('` + sourceLock + `', 0)); LOCK TABLE ` + strings.Join(tables, ", ") + ` IN SHARE MODE`
	if _, err := s.journal.conn.ExecContext(ctx, script); err != nil {
		return nil, s.journal.unreadable(err)
	}
	// A process may have started just before the locks.
	leases, err := s.leases(ctx)
	if err != nil {
		return nil, err
	}
	if len(leases) > 0 {
		return nil, s.isServed()
	}
	if err := s.findPostgresTables(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *source) postgresTables() (tables []string) {
	for _, name := range targetTables() {
		if name != tokenRecords || s.tokens != nil {
			tables = append(tables, name)
		}
	}
	return tables
}

func (s *source) findPostgresTables(ctx context.Context) error {
	const listColumns = `SELECT attname::text, CASE WHEN atttypid = 'bytea'::regtype THEN 'BLOB' ELSE '' END FROM pg_attribute
		WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attname`
	for _, qualified := range s.postgresTables() {
		_, name, _ := strings.Cut(qualified, ".")
		t := &table{file: s.journal, name: name, target: qualified, from: ` FROM ` + qualified}
		err := s.journal.query(ctx, func(rows *sql.Rows) error {
			var c column
			err := rows.Scan(&c.name, &c.kind)
			t.columns = append(t.columns, c)
			return err
		}, listColumns, qualified)
		if err != nil {
			return err
		}
		if t.rows, err = s.journal.number(ctx, `SELECT count(*)`+t.from); err != nil {
			return err
		}
		s.tables = append(s.tables, t)
	}
	return nil
}

// lastOfSequence returns the highest number that a sequence has assigned.
func (f *file) lastOfSequence(ctx context.Context, sequence string) (int64, error) {
	return f.number(ctx, `SELECT CASE WHEN is_called THEN last_value ELSE last_value - 1 END FROM `+sequence)
}

// retirePostgres is [source.retire] for PostgreSQL.
func (s *source) retirePostgres(ctx context.Context, note func(string, ...any)) error {
	// If the connection has broken, so have the locks, and the source may have changed.
	if _, err := s.journal.number(ctx, `SELECT 1`); err != nil {
		return err
	}
	if _, err := s.journal.conn.ExecContext(ctx, retireLeases+`; COMMIT`); err != nil {
		note("cannot close the old database to processes (%v); drop it soon, because a process that serves it would repeat the new store's work", err)
	}
	return ctx.Err()
}
