package pgdatabase

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
)

const (
	// reservedConnections allows for one connection in use and one broken one that is closing.
	reservedConnections = 2

	limitSessionLocks     = `SET lock_timeout = '` + connshare.LockTimeout + `'`
	limitTransactionLocks = `SELECT set_config('lock_timeout', '` + connshare.LockTimeout + `', true)`
)

// Size returns the maximum number of connections in the pool.
func (d *Database) Size() int { return int(d.pool.Stat().MaxConns()) }

// InTurn calls use, which may occupy one connection, when it is the tenant's turn. One tenant can occupy three quarters
// of the pool. InTurn fails with failure.Busy after waiting for 30 seconds. An HTTP request that has stored something
// or started its response may wait longer.
func (d *Database) InTurn(ctx context.Context, tenant string, use func() error) error {
	return d.share.Do(ctx, tenant, use)
}

func (d *Database) newShare() *connshare.Share {
	share := connshare.New(d.Size())
	share.Interrupt = func(ctx context.Context) error {
		if connshare.FailsFast(ctx) { // the calls ahead of it may wait out the outage
			return d.checkOutage()
		}
		return nil
	}
	return share
}

// Reserve returns a handle with a small pool of its own, for work that must not queue
// behind blocked statements. Close it together with d.
func (d *Database) Reserve(ctx context.Context) (*Database, error) {
	return d.reserve(ctx, d.reservedConfig.Copy(), reservedConnections)
}

// ReserveWriters is like [Database.Reserve], but the pool has the given size, and its writes wait at most 100 ms for a
// lock. That applies to [Database.Write] and [Database.Batch].
func (d *Database) ReserveWriters(ctx context.Context, connections int) (*Database, error) {
	config := d.reservedConfig.Copy()
	configure := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, connection *pgx.Conn) error {
		if err := configure(ctx, connection); err != nil || d.Pooled() {
			return err
		}
		_, err := connection.Exec(ctx, limitSessionLocks)
		return err
	}
	reserved, err := d.reserve(ctx, config, connections)
	if err == nil {
		reserved.limitsLocks = true
	}
	return reserved, err
}

func (d *Database) reserve(ctx context.Context, config *pgxpool.Config, connections int) (*Database, error) {
	config.MaxConns = int32(connections) //nolint:gosec // pools are small
	config.MinConns = 0
	config.MinIdleConns = 0
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, d.invalidURL(err)
	}
	d.primary.Add(pool)
	reserved := *d
	reserved.pool = pool
	reserved.share = reserved.newShare()
	return &reserved, nil
}
