package postgres

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// features lets Store embed the optional interfaces without exporting a field.
type features = sqljournal.Store

// adapter implements [sqljournal.DB].
type adapter struct {
	reading, writing *pgdatabase.Database
	// features is the store whose data key each write verifies.
	features *features
}

func (adapter) Dialect() sqljournal.Dialect { return sqljournal.Postgres }

func (a adapter) Read(ctx context.Context, read func(context.Context, sqljournal.Querier) error) error {
	var s session
	return s.result(a.reading.Do(ctx, "read", func(ctx context.Context, pool *pgxpool.Pool) error {
		s = session{conn: pool}
		s.returned = read(ctx, &s)
		return s.returned
	}))
}

func (a adapter) Write(ctx context.Context, write func(context.Context, sqljournal.Tx) error) error {
	var s session
	return s.result(a.writing.Write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		s = session{conn: tx}
		if s.returned = sqljournal.VerifyDataKey(ctx, a.features, &s); s.returned == nil {
			s.returned = write(ctx, &s)
		}
		return s.returned
	}))
}

// WriteBatch implements [sqljournal.BatchWriter]. The statements of a batch form one implicit transaction.
func (a adapter) WriteBatch(ctx context.Context, queries []sqljournal.Query) error {
	err := a.sendBatch(ctx, queries)
	if !hasFailedGuard(err) {
		return err
	}
	// The row of the data key has changed, usually because of a rotation.
	err = a.Read(ctx, func(ctx context.Context, q sqljournal.Querier) error {
		return sqljournal.VerifyDataKey(ctx, a.features, q)
	})
	if err != nil {
		return err
	}
	return a.sendBatch(ctx, queries)
}

func (a adapter) sendBatch(ctx context.Context, queries []sqljournal.Query) error {
	var s session
	return s.result(a.writing.Do(ctx, "written", func(ctx context.Context, pool *pgxpool.Pool) error {
		batch := a.writing.Batch()
		statements(sqljournal.DataKeyGuard(a.features)).queue(batch)
		for _, query := range queries {
			queued := batch.Queue(query.SQL, query.Args...)
			if query.Each != nil {
				queued.Query(func(rows pgx.Rows) error { return s.scan(rows, query.Each) })
			}
		}
		s.failed = pool.AcquireFunc(ctx, func(connection *pgxpool.Conn) error {
			connshare.AcceptWrite(ctx)
			return connection.SendBatch(ctx, batch).Close()
		})
		s.returned = connshare.Locked(s.failed)
		return s.returned
	}))
}

// session is one attempt of a read or write.
type session struct {
	conn interface {
		Query(ctx context.Context, query string, args ...any) (pgx.Rows, error)
		Exec(ctx context.Context, query string, args ...any) (pgconn.CommandTag, error)
		SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	}
	// failed is the driver's last error, and returned is the error of the caller's function.
	failed, returned error
}

// result returns the error of the caller's function unchanged, unless that came from the driver. Otherwise it
// returns err, the error as converted by pgdatabase.
func (s *session) result(err error) error {
	if s.returned != nil && !errors.Is(s.returned, s.failed) {
		return s.returned
	}
	return journalError(err)
}

func (s *session) Query(ctx context.Context, each func(sqljournal.Row) error, query string, args ...any) error {
	if strings.HasPrefix(query, sqljournal.HintReplanned) {
		args = append([]any{pgx.QueryExecModeExec}, args...)
	}
	var rows pgx.Rows
	rows, s.failed = s.conn.Query(ctx, query, args...)
	if s.failed != nil {
		return s.failed
	}
	return s.scan(rows, each)
}

// QueryAll implements [sqljournal.Pipeliner].
func (s *session) QueryAll(ctx context.Context, queries []sqljournal.Query) error {
	batch := &pgx.Batch{}
	for _, query := range queries {
		batch.Queue(query.SQL, query.Args...)
	}
	results := s.conn.SendBatch(ctx, batch)
	defer func() { _ = results.Close() }() // an earlier error takes precedence
	for _, query := range queries {
		var rows pgx.Rows
		rows, s.failed = results.Query()
		if s.failed != nil {
			return s.failed
		}
		if err := s.scan(rows, query.Each); err != nil {
			return err
		}
	}
	s.failed = results.Close()
	return s.failed
}

func (s *session) scan(rows pgx.Rows, each func(sqljournal.Row) error) error {
	defer rows.Close()
	for rows.Next() {
		if err := each(rows); err != nil {
			return err
		}
	}
	s.failed = rows.Err()
	return s.failed
}

func (s *session) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	var tag pgconn.CommandTag
	tag, s.failed = s.conn.Exec(ctx, statement, args...)
	return tag.RowsAffected(), s.failed
}
