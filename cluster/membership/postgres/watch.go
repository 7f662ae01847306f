package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
)

// closeTimeout limits closing the LISTEN connection.
const closeTimeout = time.Second

// Watch implements [membership.Leases]. It fails when its connection breaks, its server is replaced or the store is closed.
func (s *Store) Watch(ctx context.Context, changed func()) error {
	if s.database.Pooled() {
		return s.poll(ctx, changed)
	}
	connection, err := s.listen(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	defer func() {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		_ = connection.Close(ending)
	}()
	waiting, cancel := pgdatabase.UntilReplaced(ctx, connection)
	defer cancel()
	defer context.AfterFunc(s.ended, cancel)()
	for {
		changed()
		if _, err := connection.WaitForNotification(waiting); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return translate(s.database.Told(ctx, "watched", err))
		}
	}
}

// pollInterval is how often Watch lists the members behind a pooler.
const pollInterval = 500 * time.Millisecond

// poll is used instead of LISTEN behind a connection pooler, because the pooler would deliver the
// notifications to other clients.
func (s *Store) poll(ctx context.Context, changed func()) error {
	var previous []membership.Member
	for first := true; ; first = false {
		members, err := s.Members(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		if err == nil && (first || !slices.Equal(members, previous)) {
			changed()
		}
		previous = members
		select {
		case <-ctx.Done():
			return nil
		case <-s.ended.Done():
			return membership.ErrClosed
		case <-time.After(pollInterval):
		}
	}
}

// listen removes a connection from the pool permanently and runs LISTEN on it.
func (s *Store) listen(ctx context.Context) (connection *pgx.Conn, err error) {
	err = s.database.Do(ctx, "watched", func(ctx context.Context, pool *pgxpool.Pool) error {
		acquired, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		if _, err := acquired.Exec(ctx, `LISTEN psych_cluster`); err != nil {
			acquired.Release()
			return err
		}
		connection = acquired.Hijack()
		return nil
	})
	return connection, translate(err)
}
