package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// features lets Store embed the optional interfaces without exporting a field.
type features = sqljournal.Store

// database implements [sqljournal.DB].
type database struct {
	file *sqlitefile.File
	// guarded, if not nil, is the store whose data key each write verifies.
	guarded *features
}

func (database) Dialect() sqljournal.Dialect { return sqljournal.SQLite }

func (d database) Read(ctx context.Context, read func(context.Context, sqljournal.Querier) error) error {
	var s session
	return s.result(d.file.Read(ctx, func(ctx context.Context, db *sql.DB) error {
		s = session{conn: readers{db}}
		s.returned = read(ctx, &s)
		return s.returned
	}))
}

func (d database) Write(ctx context.Context, write func(context.Context, sqljournal.Tx) error) error {
	var s session
	return s.result(d.file.Write(ctx, func(ctx context.Context, tx *sql.Tx) error {
		s = session{conn: &cachedTx{tx: tx}}
		if s.returned = sqljournal.VerifyDataKey(ctx, d.guarded, &s); s.returned == nil {
			s.returned = write(ctx, &s)
		}
		if s.returned == nil {
			connshare.AcceptWrite(ctx)
		}
		return s.returned
	}))
}

// session is one attempt of a read or write.
type session struct {
	conn interface {
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
		ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	}
	// failed is the driver's last error, and returned is the error of the caller's function.
	failed, returned error
}

// result returns the error of the caller's function unchanged, unless that came from the driver. Otherwise it
// returns err, the error as converted by sqlitefile.
func (s *session) result(err error) error {
	if s.returned != nil && !errors.Is(s.returned, s.failed) {
		return s.returned
	}
	return journalError(err)
}

func (s *session) Query(ctx context.Context, each func(sqljournal.Row) error, query string, args ...any) error {
	var rows *sql.Rows
	rows, s.failed = s.conn.QueryContext(ctx, query, args...)
	if s.failed != nil {
		return s.failed
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		if err := each(rows); err != nil {
			return err
		}
	}
	s.failed = rows.Err()
	return s.failed
}

func (s *session) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	var result sql.Result
	result, s.failed = s.conn.ExecContext(ctx, statement, args...)
	if s.failed != nil {
		return 0, s.failed
	}
	return result.RowsAffected()
}

// readers runs statements on the pool of reading connections.
type readers struct{ *sql.DB }

func (r readers) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if !strings.Contains(query, sqljournal.HintGenerated) {
		args = []any{&sqliteconn.Cached{Args: args, Indexed: strings.Contains(query, sqljournal.HintIndexed)}}
	}
	return r.DB.QueryContext(ctx, translate(query), args...)
}

func translate(statement string) string { return strings.ReplaceAll(statement, "psych_journal.", "") }

// cachedTx runs a transaction's statements through its connection's cache.
type cachedTx struct {
	tx     *sql.Tx
	cached sqliteconn.Cached
}

func (c *cachedTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	c.cached.Args = args
	return c.tx.QueryContext(ctx, translate(query), &c.cached)
}

func (c *cachedTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	c.cached.Args = args
	return c.tx.ExecContext(ctx, translate(query), &c.cached)
}
