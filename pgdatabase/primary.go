package pgdatabase

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// ServerID is the SQL for a number that changes when the server restarts or is replaced: its start time in microseconds.
// Any role may read it, also through a pooler.
const ServerID = `(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint`

// serverKey names the *server in a connection's custom data. A connection through a pooler has none.
const serverKey = "psych.server"

var errNotPrimary = errors.New("its address leads to a read-only server that is not the current primary")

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

// primary keeps the pools of one database on the writable server that it has seen last. After a switchover, the demoted
// server may keep its sessions and answer reads with old data.
type primary struct {
	// The fields are guarded by the mutex of servers.
	current *server
	pools   []*pgxpool.Pool
	// unwatch stops the call of resetPools for current.
	unwatch func() bool
}

// admit notes the server of a new connection. It rejects a read-only server, unless that is the current one.
func (p *primary) admit(connection *pgx.Conn, id int64, readOnly bool) error {
	servers.Lock()
	defer servers.Unlock()
	switch old := p.current; {
	case old != nil && old.id == id && old.Err() == nil:
	case readOnly && old == nil:
		return nil // Open explains it
	case readOnly:
		return errNotPrimary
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
func (p *primary) resetPools() {
	servers.Lock()
	pools := slices.Clone(p.pools)
	servers.Unlock()
	for _, pool := range pools {
		pool.Reset()
	}
}

func (p *primary) add(pool *pgxpool.Pool) {
	servers.Lock()
	defer servers.Unlock()
	p.pools = append(p.pools, pool)
}

func (p *primary) remove(pool *pgxpool.Pool) {
	servers.Lock()
	defer servers.Unlock()
	if p.pools = slices.DeleteFunc(p.pools, func(one *pgxpool.Pool) bool { return one == pool }); len(p.pools) == 0 && p.unwatch != nil {
		p.unwatch()
	}
}

// serverOf returns a context that ends when a connection's server is replaced.
func serverOf(connection *pgx.Conn) context.Context {
	if found, ok := connection.PgConn().CustomData()[serverKey].(*server); ok {
		return found
	}
	return context.Background()
}

// UntilReplaced returns a context that also ends when the process finds a new primary in place of the connection's
// server. A connection that was taken out of the pool, for example for LISTEN, must then be closed.
func UntilReplaced(ctx context.Context, connection *pgx.Conn) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(serverOf(connection), cancel)
	return ctx, func() { stop(); cancel() }
}

// Reconnect replaces the pool's connections with a new one, to find out whether the address leads to a new primary. Call
// it when a read shows that the server has become read-only. A write that fails for that reason has the same effect.
func (d *Database) Reconnect(ctx context.Context) {
	d.dropSessions(ctx)
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_ = d.pool.Ping(ctx) // the next use of the pool reports an error
}
