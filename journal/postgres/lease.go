package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/journal"
)

const (
	untilMicros  = `(extract(epoch FROM until) * 1000000)::bigint`
	selectLeases = `SELECT owner, ` + untilMicros + `, period FROM psych_journal.owners WHERE until > clock_timestamp() AND isfinite(until)`
	renewLease   = `INSERT INTO psych_journal.owners (owner, until, period) VALUES ($1, ` + leaseEnd + `, $2)
		ON CONFLICT (owner) DO UPDATE SET until = excluded.until, period = excluded.period`
	// renewLease4 is for schema 4, which has no period.
	renewLease4 = `INSERT INTO psych_journal.owners (owner, until) VALUES ($1, ` + leaseEnd + `) ON CONFLICT (owner) DO UPDATE SET until = excluded.until`
	leaseEnd    = `clock_timestamp() + $2::bigint * interval '1 microsecond'`
	// deleteLease skips a locked row, which its owner may be renewing.
	deleteLease = `DELETE FROM psych_journal.owners WHERE owner = (SELECT owner FROM psych_journal.owners
		WHERE owner = $1 AND CASE WHEN isfinite(until) THEN ` + untilMicros + ` = $2 END FOR UPDATE SKIP LOCKED)`
	deleteOldLeases = `DELETE FROM psych_journal.owners WHERE until < clock_timestamp() - interval '1 hour' AND owner <> $1`
)

// renewalsPerCleanup is the number of renewals that share one deleteOldLeases.
const renewalsPerCleanup = 60

// Renew implements [journal.Store]. It uses reserved connections, so blocked reads and
// appends do not delay it. While the runs table is locked, it renews the lease and leaves
// cancellation requests for a later call. It also ends other leases that it has seen unchanged for their whole
// period, whatever the server's clock says.
func (s *Store) Renew(ctx context.Context, owner string, lease time.Duration) (cancelled []string, err error) {
	err = s.leases.Do(ctx, "written", func(ctx context.Context, pool *pgxpool.Pool) (err error) {
		if s.database.SchemaVersion() < 5 {
			_, err := pool.Exec(ctx, renewLease4, owner, lease.Microseconds())
			return err // the process executes no Runs
		}
		batch := s.leases.Batch()
		if s.renewals.Add(1)%renewalsPerCleanup == 1 {
			batch.Queue(deleteOldLeases, owner)
		}
		batch.Queue(renewLease, owner, lease.Microseconds())
		var leases []sqljournal.Lease
		batch.Queue(selectLeases).Query(func(rows pgx.Rows) (err error) {
			leases, err = pgx.CollectRows(rows, pgx.RowToStructByPos[sqljournal.Lease])
			return err
		})
		if err := pool.SendBatch(ctx, batch).Close(); err != nil {
			return err
		}
		for _, expired := range s.watch.Observe(leases, lease) {
			_, _ = pool.Exec(ctx, deleteLease, expired.Owner, expired.Until) // the next renewal retries
		}
		if storeext.IsIdleOwner(ctx) {
			return nil
		}
		if cancelled, err = cancellations(ctx, pool, owner); pgdatabase.IsAway(err) {
			return nil
		}
		return err
	})
	return cancelled, journalError(err)
}

func cancellations(ctx context.Context, pool *pgxpool.Pool, owner string) (ids []string, err error) {
	err = pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{BeginQuery: `BEGIN; SET LOCAL lock_timeout = '100ms'`}, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT run_id FROM psych_journal.runs WHERE status = 'cancelling' AND `+journalformat.Owner+` = $1 ORDER BY id`, owner)
		if err != nil {
			return err
		}
		ids, err = pgx.AppendRows([]string(nil), rows, pgx.RowTo[string])
		return err
	})
	return ids, err
}

// Owned returns the unfinished Runs of an owner, oldest first, even if its lease has expired. It returns none
// if owner is "".
func (s *Store) Owned(ctx context.Context, owner string) ([]journal.Orphan, error) {
	if !sqljournal.Storable(owner) {
		return nil, ctx.Err()
	}
	return sqljournal.Select(ctx, sqljournal.DBOf(s.features), sqljournal.ScanOrphan, `SELECT run_id, tenant FROM psych_journal.runs
		WHERE status IN ('running', 'cancelling') AND `+journalformat.Owner+` = $1 AND $1 <> '' ORDER BY id`, owner)
}

// Living implements [journal.Store].
func (s *Store) Living(ctx context.Context, owner string) (living bool, err error) {
	if storeext.RevealIfAsked(ctx, s) {
		return false, nil
	}
	return sqljournal.SelectValue[bool](ctx, sqljournal.DBOf(s.features),
		`SELECT EXISTS (SELECT 1 FROM psych_journal.owners WHERE owner = $1 AND until > clock_timestamp())`, owner)
}

// Leave implements [journal.Store].
func (s *Store) Leave(ctx context.Context, owner string) error {
	return journalError(s.leases.Do(ctx, "written", func(ctx context.Context, pool *pgxpool.Pool) error {
		_, err := pool.Exec(ctx, `DELETE FROM psych_journal.owners WHERE owner = $1`, owner)
		return err
	}))
}
