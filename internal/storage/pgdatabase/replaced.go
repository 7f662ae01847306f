package pgdatabase

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// This file makes all connections of a process leave a PostgreSQL server once a new primary has replaced it.

// ServerID is the SQL for a number that changes when the server restarts or is replaced: its start time in microseconds.
// Any role may read it, also through a pooler.
const ServerID = `(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint`

// serverKey names the *server in a connection's custom data. A connection through a pooler has none.
const serverKey = "psych.server"

// ErrNotPrimary rejects a connection.
var ErrNotPrimary = errors.New("its address leads to a read-only server that is not the current primary")

// server is a database server that has accepted writes. Its context ends when a store finds another one in its place.
type server struct {
	context.Context
	id     int64
	retire context.CancelFunc
}

// servers holds the current servers by ID. All stores of the process share them. For example, a token store that only
// reads leaves a demoted server as soon as the journal has found the new primary.
var servers = struct {
	sync.Mutex
	byID map[int64]*server
}{byID: map[int64]*server{}}

// Pools keeps the pools of one database on the writable server that it has seen last. After a switchover, the demoted
// server may keep its sessions and answer reads with old data.
type Pools struct {
	// The fields are guarded by the mutex of servers.
	current *server
	pools   []*pgxpool.Pool
	// unwatch stops the call of resetPools for current.
	unwatch func() bool
}

// Admit notes the server of a new connection. It rejects a read-only server, unless that is the current one.
func (p *Pools) Admit(connection *pgx.Conn, id int64, readOnly bool) error {
	servers.Lock()
	defer servers.Unlock()
	switch old := p.current; {
	case old != nil && old.id == id && old.Err() == nil:
	case readOnly && old == nil:
		return nil // Open explains it
	case readOnly:
		return ErrNotPrimary
	default:
		if old != nil && old.Err() == nil {
			old.retire()
			delete(servers.byID, old.id)
		}
		if servers.byID[id] == nil {
			ctx, retire := context.WithCancel(context.Background())
			servers.byID[id] = &server{ctx, id, retire}
		}
		p.current = servers.byID[id]
		p.unwatch = context.AfterFunc(p.current, p.resetPools)
	}
	connection.PgConn().CustomData()[serverKey] = p.current
	return nil
}

// resetPools closes the idle connections, which would otherwise stay open on the old server until their next use.
func (p *Pools) resetPools() {
	servers.Lock()
	pools := slices.Clone(p.pools)
	servers.Unlock()
	for _, pool := range pools {
		pool.Reset()
	}
}

// Add adds a pool of the database.
func (p *Pools) Add(pool *pgxpool.Pool) {
	servers.Lock()
	defer servers.Unlock()
	p.pools = append(p.pools, pool)
}

// Remove removes a closed pool.
func (p *Pools) Remove(pool *pgxpool.Pool) {
	servers.Lock()
	defer servers.Unlock()
	p.pools = slices.DeleteFunc(p.pools, func(other *pgxpool.Pool) bool { return other == pool })
	if len(p.pools) == 0 && p.unwatch != nil {
		p.unwatch()
	}
}

// ServerOf returns a context that ends when a connection's server is replaced.
func ServerOf(connection *pgx.Conn) context.Context {
	if found, ok := connection.PgConn().CustomData()[serverKey].(*server); ok {
		return found
	}
	return context.Background()
}

// UntilReplaced returns a context that also ends when the process finds a new primary in place of the connection's
// server. A connection that was taken out of the pool, for example for LISTEN, must then be closed.
func UntilReplaced(ctx context.Context, connection *pgx.Conn) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(ServerOf(connection), cancel)
	return ctx, func() { stop(); cancel() }
}
