package storecopy

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// postgresDestination is an empty PostgreSQL database, which stays blocked until it is published, as the target of a copy does.
type postgresDestination struct{ *target }

func newPostgresDestination(ctx context.Context, url string) (destination, error) {
	t, err := connect(ctx, url)
	if err != nil {
		return nil, err
	}
	// Blocking the source itself would wait for the rewrite's own locks. Two URLs can name one database, so ask the server.
	var isFree bool
	err = t.transact(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, `SELECT pg_try_advisory_xact_lock(hashtextextended($1, 0))`, sourceLock).Scan(&isFree)
	})
	if err == nil && !isFree {
		err = rejection("the target is the store that is being rewritten; use an empty database")
	}
	if err != nil {
		t.database.Close()
		return nil, err
	}
	return postgresDestination{t}, nil
}

func (d postgresDestination) close() { d.database.Close() }

func (d postgresDestination) fill(ctx context.Context, c *copier, statements []sqljournal.Statement) error {
	c.to = d.target
	if _, err := c.claim(ctx); err != nil {
		return err
	}
	if err := c.prepare(ctx); err != nil {
		return err
	}
	if err := c.insert(ctx, 0); err != nil {
		return err
	}
	return d.write(ctx, func(tx pgx.Tx) error {
		if err := execStatements(ctx, tx, statements); err != nil {
			return err
		}
		// Without statistics, the verification and the first queries would scan whole tables.
		return forEachTable(ctx, tx, `ANALYZE %s`)
	})
}

func (d postgresDestination) read(ctx context.Context, _ Options) (*source, error) {
	s, err := openPostgres(ctx, d.url)
	if err != nil {
		return nil, err
	}
	if err := s.findPostgresTables(ctx); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (d postgresDestination) publish(ctx context.Context, c *copier, isEncrypted bool, beforeCommit func() error) error {
	return d.write(ctx, func(tx pgx.Tx) error {
		if err := c.setCounters(ctx, tx); err != nil {
			return err
		}
		if err := unblock(ctx, tx); err != nil {
			return err
		}
		if isEncrypted {
			if err := execStatements(ctx, tx, sqljournal.Fence(sqljournal.Postgres)); err != nil {
				return err
			}
		}
		return beforeCommit()
	})
}
