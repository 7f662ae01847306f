package pgdatabase

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// configureSession makes acknowledged commits durable, and has the server release the
	// locks of a disconnected client in 25 seconds rather than two hours. It disables JIT compilation, because the
	// planner overestimates queries that stop at a LIMIT, and compiling one takes far longer than running it.
	//
	// It also overrides the operator's default isolation level. Our transactions take a lock, and then read what the
	// previous holder has committed. Above READ COMMITTED they would read a snapshot from before they waited for the lock.
	configureSession = `SELECT set_config('tcp_keepalives_idle', '10', false), set_config('tcp_keepalives_interval', '5', false),
		set_config('tcp_keepalives_count', '3', false), set_config('jit', 'off', false),
		set_config('default_transaction_isolation', 'read committed', false);
		SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'`
	// isolateTransaction and configureTransaction replace configureSession behind a pooler, where sessions are shared.
	// isolateTransaction must precede every query, and lasts until the transaction ends. SET TRANSACTION would have the
	// same effect, but makes the server log a warning in a batch, which has no BEGIN.
	isolateTransaction   = `SET transaction_isolation = 'read committed'`
	configureTransaction = `SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'`

	// pingTimeout limits the check of an idle connection, which an outage may have broken silently.
	pingTimeout = 2 * time.Second
	// pingAfter is how long a connection may be idle, and its server silent, before the connection is checked.
	pingAfter = time.Second
	// discardKey marks a connection that was configured before the pooler was detected.
	discardKey = "psych.discard"
)

// configurePool installs the hooks that adapt connections to a server or a pooler.
func (d *Database) configurePool(config *pgxpool.Config, address string) {
	config.PingTimeout = cmp.Or(config.PingTimeout, pingTimeout)
	// By default, pgx pings each connection that has been idle for a second, which adds a round trip to most messages of
	// a chat. That is unnecessary if the server has responded on other connections all that time, as it does to a
	// runtime's polls. If only this connection is broken, the attempt fails and is retried on a new one. After a gap in
	// the responses, the others may be new connections to another host, while this one leads to a dead host.
	config.ShouldPing = func(_ context.Context, connection pgxpool.ShouldPingParams) bool {
		return connection.IdleDuration > pingAfter && !d.availability.respondedThroughout(connection.IdleDuration)
	}
	first := config.ConnConfig
	otherHost := func(other *pgconn.FallbackConfig) bool { return other.Host != first.Host || other.Port != first.Port }
	if first.ValidateConnect == nil && slices.ContainsFunc(first.Fallbacks, otherHost) {
		first.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	config.BeforeConnect = func(_ context.Context, connection *pgx.ConnConfig) error {
		// Parsing reads the password file and the certificates, which may have been rotated.
		if current, err := pgconn.ParseConfig(address); err == nil {
			connection.Password = current.Password
			connection.TLSConfig = current.TLSConfig
			connection.Fallbacks = current.Fallbacks
		}
		// Named prepared statements belong to a session, which a pooler changes between transactions.
		if d.pooled.Load() && connection.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
			connection.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
		}
		return nil
	}
	config.AfterConnect = func(ctx context.Context, connection *pgx.Conn) error {
		var pid, server int64
		var readOnly bool
		const describe = `SELECT pg_backend_pid(), ` + ServerID + `, current_setting('transaction_read_only')::bool`
		if err := connection.QueryRow(ctx, describe, pgx.QueryExecModeExec).Scan(&pid, &server, &readOnly); err != nil {
			return err
		}
		// A pooler announces a process ID of its own, by which it routes cancel requests.
		if pid == int64(connection.PgConn().PID()) {
			if err := d.primary.Admit(connection, server, readOnly); err != nil {
				return err
			}
			_, err := connection.Exec(ctx, configureSession)
			return err
		}
		d.pooled.Store(true)
		if connection.Config().DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
			connection.PgConn().CustomData()[discardKey] = true
		}
		return nil
	}
	config.PrepareConn = func(_ context.Context, connection *pgx.Conn) (bool, error) {
		return connection.PgConn().CustomData()[discardKey] == nil && ServerOf(connection).Err() == nil, nil
	}
}

// Pooled reports whether connections go through a pooler such as PgBouncer. Session state,
// including LISTEN, must not be used then.
func (d *Database) Pooled() bool { return d.pooled.Load() }

// Batch returns a batch for writes, which is READ COMMITTED and durable also behind a pooler.
func (d *Database) Batch() *pgx.Batch {
	batch := &pgx.Batch{}
	if d.Pooled() {
		batch.Queue(isolateTransaction)
		batch.Queue(configureTransaction)
		if d.limitsLocks {
			batch.Queue(limitTransactionLocks)
		}
	}
	return batch
}

func (d *Database) begin(ctx context.Context) (pgx.Tx, error) {
	if d.Pooled() {
		query := "BEGIN; " + isolateTransaction + "; " + configureTransaction
		if d.limitsLocks {
			query += "; " + limitTransactionLocks
		}
		return d.pool.BeginTx(ctx, pgx.TxOptions{BeginQuery: query})
	}
	return d.pool.Begin(ctx)
}

// sqlState returns the server's error code, or "" for any other error.
func sqlState(err error) string {
	if response, ok := errors.AsType[*pgconn.PgError](err); ok {
		return response.Code
	}
	return ""
}

// isStaleSession reports whether err would recur for as long as the session lasts.
func isStaleSession(err error) bool {
	switch sqlState(err) {
	case "25006", // read-only: a demoted primary, or default_transaction_read_only
		"26000", "42P05": // the session's prepared statements differ from the driver's
		return true
	}
	return false
}

// isBroken reports whether err means that an established connection was closed or has stopped responding.
func isBroken(err error) bool {
	if _, connecting := errors.AsType[*pgconn.ConnectError](err); connecting {
		return false // the pool's other connections may be the only ones that the server allows
	}
	if response, ok := errors.AsType[*pgconn.PgError](err); ok {
		return response.Severity == "FATAL" || response.SeverityUnlocalized == "FATAL" // a pooler sends only the former
	}
	_, network := errors.AsType[*net.OpError](err)
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, pgconn.ErrConnClosed)
	return network || closed || pgconn.Timeout(err)
}

// dropSessions closes all of the pool's connections.
func (d *Database) dropSessions(ctx context.Context) {
	if d.Pooled() {
		d.dropPoolerSession(ctx)
	}
	d.pool.Reset()
}

// dropPoolerSession makes the pooler close one read-only session. A pooler may rotate through its sessions, so
// this checks sessions until it finds a read-only one or sees the same one twice.
func (d *Database) dropPoolerSession(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	for seen := map[int64]bool{}; ; {
		pid, writable := d.checkPoolerSession(ctx)
		if !writable || seen[pid] {
			return
		}
		seen[pid] = true
	}
}

// checkPoolerSession disconnects inside a transaction if the pooler's next session is
// read-only. The pooler then closes that session instead of reusing it.
func (d *Database) checkPoolerSession(ctx context.Context) (pid int64, writable bool) {
	tx, err := d.pool.Begin(ctx)
	if err != nil {
		return 0, false
	}
	defer func() { _ = tx.Rollback(ctx) }()
	err = tx.QueryRow(ctx, `SELECT pg_backend_pid(), NOT current_setting('transaction_read_only')::bool`).Scan(&pid, &writable)
	if err == nil && !writable {
		_ = tx.Conn().Close(ctx)
	}
	return pid, writable
}

// Reconnect replaces the pool's connections with a new one, to find out whether the address leads to a new primary. Call
// it when a read shows that the server has become read-only. A write that fails for that reason has the same effect.
func (d *Database) Reconnect(ctx context.Context) {
	d.dropSessions(ctx)
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_ = d.pool.Ping(ctx) // the next use of the pool reports an error
}
