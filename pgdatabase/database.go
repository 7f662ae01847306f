package pgdatabase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/psych-systems/psych-go/failure"
)

const (
	// connectTimeout bounds a connection that is made, where the URL does not say it.
	connectTimeout = 5 * time.Second
	// tryTimeout bounds one attempt at anything.
	tryTimeout = 10 * time.Second
	// patience is for how long a server that is away is tried again; the context of a
	// call may end it sooner.
	patience = 25 * time.Second
	// shortestPause and longestPause stand between two attempts.
	shortestPause = 25 * time.Millisecond
	longestPause  = time.Second
)

// Database is a server that may be away for a while. It is safe for concurrent use.
type Database struct {
	options Options
	pool    *pgxpool.Pool
	// pooled is set once a connection has gone through a pooler.
	pooled *atomic.Bool
	// name is the database in sentences, without user and password.
	name string
	// ending is done when nothing is waited for any more.
	ending context.Context
	end    context.CancelFunc
}

// Options says what a database is for.
type Options struct {
	// What the database is, as a sentence names it: "the journal".
	What string
	// Schema is the schema of its tables, which is made when it is missing.
	Schema string
	// Migrations make each layout of the tables from the one before, in the order of
	// their names.
	Migrations fs.FS
	// Known reports errors that go to the caller as they are; nil knows none.
	Known func(error) bool
}

// ErrAway is in the chain of what [Database.Told] says of a server that is away: asking
// again later may help.
var ErrAway = errors.New("the database is unavailable")

// ErrClosed is a database that is used after its end.
var ErrClosed = errors.New("the database is closed")

// Open opens a database, postgres://USER:PASSWORD@HOST:PORT/DATABASE with the parameters
// that libpq knows, such as sslmode, and pool_max_conns. What the URL leaves out is taken
// from the environment as libpq does (PGPASSWORD, PGPASSFILE). A URL that cannot be used,
// a database that does not let this user in and one of a later layout fail with
// [failure.SpecInvalid]; one that is not reached fails with [failure.Internal] at once: a
// wrong URL must be told. No error holds the URL or a password.
func Open(ctx context.Context, address string, options Options) (*Database, error) {
	d := &Database{options: options, pooled: new(atomic.Bool)}
	settings, err := d.parse(address)
	if err != nil {
		return nil, err
	}
	if d.pool, err = pgxpool.NewWithConfig(ctx, settings); err != nil {
		return nil, d.wrongURL(err)
	}
	d.name = nameOf(settings.ConnConfig)
	d.ending, d.end = context.WithCancel(context.Background())
	err = d.pool.AcquireFunc(ctx, func(connection *pgxpool.Conn) error { return d.migrate(ctx, connection.Conn()) })
	if err != nil {
		d.end()
		d.pool.Close()
		return nil, d.unusable(ctx, err)
	}
	return d, nil
}

// Pool is the connections, for who makes several attempts by itself; see
// [Database.Patiently].
func (d *Database) Pool() *pgxpool.Pool { return d.pool }

// parse reads a URL. It says nothing of it in errors: it may hold a password.
func (d *Database) parse(address string) (*pgxpool.Config, error) {
	written, err := url.Parse(address)
	if err != nil || written.Scheme != "postgres" && written.Scheme != "postgresql" {
		return nil, d.wrongURL(nil)
	}
	settings, err := pgxpool.ParseConfig(address)
	if err != nil {
		return nil, d.wrongURL(err)
	}
	connection := settings.ConnConfig
	if !written.Query().Has("connect_timeout") {
		connection.ConnectTimeout = connectTimeout
	}
	if connection.Database == "" {
		connection.Database = connection.User // as the server takes it, so that sentences name it
	}
	if connection.RuntimeParams["application_name"] == "" {
		connection.RuntimeParams["application_name"] = "psych"
	}
	configurePool(settings, d.pooled)
	return settings, nil
}

func (d *Database) wrongURL(cause error) error {
	return failure.New(failure.KindSpecInvalid, "the URL of "+d.options.What+"'s database cannot be used; write postgres://USER:PASSWORD@HOST:PORT/DATABASE", cause)
}

func nameOf(connection *pgx.ConnConfig) string {
	at := connection.Host
	if !strings.HasPrefix(at, "/") {
		at = net.JoinHostPort(connection.Host, fmt.Sprint(connection.Port))
	}
	return fmt.Sprintf("the database %q at %s", connection.Database, at)
}

// Patiently makes attempts while the server is away, each within bounds. Each must be one
// that can be made twice. The error is the driver's; see [Database.Told].
func (d *Database) Patiently(ctx context.Context, attempt func(context.Context) error) error {
	pause := shortestPause
	for began := time.Now(); ; pause = min(2*pause, longestPause) {
		err := d.Once(ctx, attempt)
		if err == nil || ctx.Err() != nil || !IsAway(err) || isFull(err) || time.Since(began) > patience {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-d.ending.Done():
			return err
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
	}
}

// Once makes one attempt, with a timeout. If the attempt finds its session read-only or
// otherwise stale, the next one gets a new session. The error is the driver's.
func (d *Database) Once(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	err := attempt(ctx)
	d.dropStaleSessions(ctx, err)
	return err
}

// Do makes an attempt, again while the server is away. Verb is what cannot be done to
// the database where it fails: "read" or "written".
func (d *Database) Do(ctx context.Context, verb string, attempt func(context.Context, *pgxpool.Pool) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if d.ending.Err() != nil {
		return ErrClosed
	}
	return d.Told(ctx, verb, d.Patiently(ctx, func(ctx context.Context) error { return attempt(ctx, d.pool) }))
}

// Write makes a change in one transaction, again while the server is away. Whether a
// commit was made whose answer was lost is for the change to find out.
func (d *Database) Write(ctx context.Context, change func(context.Context, pgx.Tx) error) error {
	return d.Do(ctx, "written", func(ctx context.Context, _ *pgxpool.Pool) error {
		tx, err := d.begin(ctx)
		if err != nil {
			return err
		}
		// What goes wrong with a transaction that is given up hides why it was.
		defer func() { _ = tx.Rollback(ctx) }()
		if err := change(ctx, tx); err != nil {
			return err
		}
		return tx.Commit(ctx)
	})
}

// End has nothing wait any more for a server that is away. Every later call fails with
// [ErrClosed].
func (d *Database) End() { d.end() }

// Close ends the connections, after [Database.End]; what runs is waited for.
func (d *Database) Close() {
	d.end()
	d.pool.Close()
}

// Told puts what the caller acts on in the place of the driver's errors.
func (d *Database) Told(ctx context.Context, verb string, err error) error {
	switch {
	case err == nil:
		return nil
	case d.options.Known != nil && d.options.Known(err):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case d.ending.Err() != nil:
		return ErrClosed
	case isFull(err): // API clients see this message, so it does not name the database
		return failure.New(failure.KindBusy, d.options.What+" cannot be "+verb+", because the disk is full", fmt.Errorf("%w: %w", ErrAway, err))
	case IsAway(err):
		return failure.New(failure.KindInternal, d.options.What+" in "+d.name+" cannot be reached"+because(err), fmt.Errorf("%w: %w", ErrAway, err))
	default:
		return failure.New(failure.KindInternal, d.options.What+" in "+d.name+" cannot be "+verb+because(err), err)
	}
}

// unusable is why a database cannot be opened. One that says no to whoever wrote the
// configuration is wrong there.
func (d *Database) unusable(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, errNewer), errors.Is(err, errReads):
		return failure.New(failure.KindSpecInvalid, d.name+" cannot be used as "+d.options.What+": "+err.Error(), err)
	case IsAway(err):
		return failure.New(failure.KindInternal, d.options.What+" in "+d.name+" cannot be reached"+because(err), err)
	default:
		return failure.New(failure.KindSpecInvalid, d.name+" cannot be used as "+d.options.What+because(err), err)
	}
}

// IsAway reports that an attempt failed for what passes: the server is stopped, starts,
// is cut off, has no room now or took longer than its operator lets it, or gave way to
// another transaction (PostgreSQL, appendix A).
func IsAway(err error) bool {
	if said, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch said.Code {
		case "57P01", "57P02", "57P03", "57P05", // shut down, crashed, starting, idle for too long
			"57014", "55P03", // statement_timeout and lock_timeout
			"25P03", "25P04", // idle_in_transaction_session_timeout and transaction_timeout
			"40001", "40P01": // a transaction that gave way
			return true
		}
		// The connection, and resources.
		return isStaleSession(err) || strings.HasPrefix(said.Code, "08") || strings.HasPrefix(said.Code, "53")
	}
	if _, refused := errors.AsType[*pgconn.ConnectError](err); refused {
		return true
	}
	if _, network := errors.AsType[net.Error](err); network {
		return true
	}
	return pgconn.SafeToRetry(err) || pgconn.Timeout(err) || errors.Is(err, pgconn.ErrConnClosed) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// isFull reports that the server's disk is full. Unlike other outages, that lasts until an operator acts.
func isFull(err error) bool { return sqlState(err) == "53100" }

// IsRefusal reports that the server answered an attempt with no: nothing of it was or
// will be written.
func IsRefusal(err error) bool {
	_, answered := errors.AsType[*pgconn.PgError](err)
	return answered && !IsAway(err)
}

// IsTaken reports a row that is there already.
func IsTaken(err error) bool {
	said, ok := errors.AsType[*pgconn.PgError](err)
	return ok && said.Code == "23505"
}

// because is the end of a sentence that says why. The driver's own sentences have many
// lines and name users.
func because(err error) string {
	if said, ok := errors.AsType[*pgconn.PgError](err); ok {
		return ": " + said.Message
	}
	if name, ok := errors.AsType[*net.DNSError](err); ok {
		return ": " + name.Error()
	}
	if network, ok := errors.AsType[*net.OpError](err); ok {
		return ": " + network.Err.Error()
	}
	return ": " + innermost(err).Error()
}

// innermost is what began an error, of several attempts the last: a certificate that is
// not believed, a server without TLS.
func innermost(err error) error {
	for {
		var cause error
		switch wrapped := err.(type) { //nolint:errorlint // this walks the chain itself
		case interface{ Unwrap() error }:
			cause = wrapped.Unwrap()
		case interface{ Unwrap() []error }:
			if causes := wrapped.Unwrap(); len(causes) > 0 {
				cause = causes[len(causes)-1]
			}
		}
		if cause == nil {
			return err
		}
		err = cause
	}
}
