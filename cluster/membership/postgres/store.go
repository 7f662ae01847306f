package postgres

import (
	"context"
	"embed"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
)

// migrations holds the schema changes, in name order.
//
//go:embed migrations/*.sql
var migrations embed.FS

// Store implements [membership.Leases] with PostgreSQL.
type Store struct {
	database *pgdatabase.Database
	// ended is canceled by Close, to stop watchers.
	ended context.Context
	end   context.CancelFunc
	watch leaseWatch
}

var _ membership.Leases = (*Store)(nil)

// Open connects to a database, and creates or migrates the store's tables. The database user needs permission to
// create the schema psych_cluster, or tables in it if it exists.
//
// The URL has the form postgres://USER:PASSWORD@HOST:PORT/DATABASE, with pgx's parameters, such as sslmode and
// pool_max_conns. Missing values come from the environment, as in libpq (PGPASSWORD, PGPASSFILE). The password file and the
// certificates are read again for each new connection.
//
// Open fails with failure.SpecInvalid for an invalid URL, rejected credentials or a newer schema. If the server is
// unreachable, it fails with failure.Internal without retrying. Errors never contain the URL or a password.
func Open(ctx context.Context, url string) (*Store, error) {
	database, err := pgdatabase.Open(ctx, url, pgdatabase.Options{
		What:       "the membership store",
		Schema:     "psych_cluster",
		Migrations: migrations,
		Known:      isTyped,
	})
	if err != nil {
		return nil, err
	}
	ended, end := context.WithCancel(context.Background())
	return &Store{database: database, ended: ended, end: end}, nil
}

func isTyped(err error) bool {
	_, taken := errors.AsType[*membership.Taken](err)
	_, lost := errors.AsType[*membership.Lost](err)
	return taken || lost
}

// translate maps [pgdatabase.ErrClosed] to [membership.ErrClosed].
func translate(err error) error {
	if errors.Is(err, pgdatabase.ErrClosed) {
		return membership.ErrClosed
	}
	return err
}

// columns lists the columns that scan reads.
const columns = `id, node, address, control, epoch, draining, joined`

func scan(row pgx.CollectableRow) (m membership.Member, err error) {
	err = row.Scan(&m.ID, &m.Node, &m.Address, &m.Control, &m.Epoch, &m.Draining, &m.Joined)
	m.Joined = m.Joined.UTC()
	return m, err
}

// Join implements [membership.Leases]. Joins are serialized, so epochs become visible in
// order.
func (s *Store) Join(ctx context.Context, m membership.Member, lease time.Duration) (joined membership.Member, err error) {
	err = s.database.Write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		batch := &pgx.Batch{}
		batch.Queue(`SELECT pg_advisory_xact_lock(hashtextextended('psych_cluster.members', 0))`)
		batch.Queue(`DELETE FROM psych_cluster.members WHERE (id = $1 OR node = $2) AND until <= clock_timestamp()`, m.ID, m.Node)
		if err := tx.SendBatch(ctx, batch).Close(); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `INSERT INTO psych_cluster.members (`+columns+`, until)
			SELECT $1, $2, $3, $4, nextval('psych_cluster.epochs'), false, clock_timestamp(), clock_timestamp() + $5 * interval '1 microsecond'
			WHERE NOT EXISTS (SELECT 1 FROM psych_cluster.members WHERE (id = $1) <> (node = $2))
			ON CONFLICT (id) DO UPDATE SET until = excluded.until WHERE psych_cluster.members.until > clock_timestamp()
			RETURNING `+columns, m.ID, m.Node, m.Address, m.Control, lease.Microseconds())
		if err != nil {
			return err
		}
		if joined, err = pgx.CollectExactlyOneRow(rows, scan); !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		taken := &membership.Taken{Node: m.Node}
		err = tx.QueryRow(ctx, `SELECT id FROM psych_cluster.members WHERE id = $1 OR node = $2 LIMIT 1`, m.ID, m.Node).Scan(&taken.By)
		if err != nil {
			return err
		}
		return taken
	})
	return joined, translate(err)
}

// renewal extends a lease, deletes expired ones and lists the live members. It skips an expired row that a
// concurrent renewal has locked.
const renewal = `WITH own AS (
		UPDATE psych_cluster.members SET until = clock_timestamp() + $2 * interval '1 microsecond'
		WHERE id = $1 AND until > clock_timestamp() RETURNING ` + columns + `
	), gone AS (
		DELETE FROM psych_cluster.members WHERE id IN (
			SELECT id FROM psych_cluster.members WHERE id <> $1 AND until <= clock_timestamp() FOR UPDATE SKIP LOCKED)
	)
	SELECT ` + columns + ` FROM own
	UNION ALL
	SELECT ` + columns + ` FROM psych_cluster.members WHERE id <> $1 AND until > clock_timestamp()
	ORDER BY epoch`

// Renew implements [membership.Leases] with one round trip, and leaves retries to the
// caller.
func (s *Store) Renew(ctx context.Context, id string, lease time.Duration) ([]membership.Member, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var members []membership.Member
	batch := s.database.Batch()
	batch.Queue(renewal, id, lease.Microseconds()).Query(func(rows pgx.Rows) (err error) {
		members, err = pgx.CollectRows(rows, scan)
		return err
	})
	var leases []leaseRow
	batch.Queue(selectLeases).Query(func(rows pgx.Rows) (err error) {
		leases, err = pgx.CollectRows(rows, pgx.RowToStructByPos[leaseRow])
		return err
	})
	err := s.database.Once(ctx, func(ctx context.Context) error {
		if err := s.database.Pool().SendBatch(ctx, batch).Close(); err != nil {
			return err
		}
		for _, expired := range s.watch.observe(leases, lease) {
			_, _ = s.database.Pool().Exec(ctx, deleteLease, expired.ID, expired.Until) // the next renewal retries
		}
		return nil
	})
	if err != nil {
		return nil, translate(s.database.Told(ctx, "written", err))
	}
	for _, member := range members {
		if member.ID == id {
			return members, nil
		}
	}
	return nil, &membership.Lost{ID: id}
}

// Members implements [membership.Leases].
func (s *Store) Members(ctx context.Context) (members []membership.Member, err error) {
	err = s.database.Do(ctx, "read", func(ctx context.Context, pool *pgxpool.Pool) error {
		rows, err := pool.Query(ctx, `SELECT `+columns+` FROM psych_cluster.members WHERE until > clock_timestamp() ORDER BY epoch`)
		if err == nil {
			members, err = pgx.CollectRows(rows, scan)
		}
		return err
	})
	return members, translate(err)
}

// Drain implements [membership.Leases].
func (s *Store) Drain(ctx context.Context, id string) error {
	return translate(s.database.Do(ctx, "written", func(ctx context.Context, pool *pgxpool.Pool) error {
		tag, err := pool.Exec(ctx, `UPDATE psych_cluster.members SET draining = true WHERE id = $1 AND until > clock_timestamp()`, id)
		if err == nil && tag.RowsAffected() == 0 {
			return &membership.Lost{ID: id}
		}
		return err
	}))
}

// Leave implements [membership.Leases].
func (s *Store) Leave(ctx context.Context, id string) error {
	return translate(s.database.Do(ctx, "written", func(ctx context.Context, pool *pgxpool.Pool) error {
		_, err := pool.Exec(ctx, `DELETE FROM psych_cluster.members WHERE id = $1`, id)
		return err
	}))
}

// AcceptsExpiredIDs implements [membership.Rejoinable].
func (*Store) AcceptsExpiredIDs() {}

// Close implements [membership.Leases]. Calls in flight finish or fail.
func (s *Store) Close() error {
	s.database.End()
	s.end()
	s.database.Close()
	return nil
}
