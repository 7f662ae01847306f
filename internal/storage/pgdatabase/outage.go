package pgdatabase

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
)

const (
	// outageGrace is how long new requests wait for a server that has stopped responding, so that a broken connection
	// does not fail them.
	outageGrace = 2 * time.Second
	// probeInterval is the least time between two probes.
	probeInterval = 250 * time.Millisecond
)

// availability tracks whether the server responds. The handles of one database share it.
type availability struct {
	// silentSince is when the first attempt after the server's last response started, or nil.
	silentSince atomic.Pointer[time.Time]
	// respondedAt is when the server last responded, or nil.
	respondedAt atomic.Pointer[time.Time]
	// resumedAt is when the server last responded after a gap of at least pingAfter. It is set before respondedAt.
	resumedAt atomic.Pointer[time.Time]
	// failing means that such an attempt has failed.
	failing atomic.Bool

	// probing is held during a probe, and guards the result of the last one.
	probing   sync.Mutex
	nextProbe time.Time
	probeErr  error
}

func (a *availability) onAttempt() {
	if a.silentSince.Load() == nil {
		a.silentSince.CompareAndSwap(nil, new(time.Now()))
	}
}

// onResult records how an attempt ended. A cancelled attempt shows nothing about the server.
func (a *availability) onResult(err error) {
	switch {
	case errors.Is(err, context.Canceled):
	case err != nil && IsAway(err):
		a.failing.Store(true)
	default:
		a.failing.Store(false)
		a.silentSince.Store(nil)
		now := time.Now()
		if !a.isResponding() {
			a.resumedAt.Store(&now)
		}
		a.respondedAt.Store(&now)
	}
}

// isResponding reports whether the server's last response, on any connection, is less than pingAfter ago.
func (a *availability) isResponding() bool {
	at := a.respondedAt.Load()
	return at != nil && time.Since(*at) < pingAfter
}

// respondedThroughout reports whether the server's responses have had no gap of pingAfter in the period that ends now.
func (a *availability) respondedThroughout(period time.Duration) bool {
	return a.isResponding() && time.Since(*a.resumedAt.Load()) >= period
}

// silence returns how long the server has left all attempts without a response.
func (a *availability) silence() time.Duration {
	if since := a.silentSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

// isSlow reports whether an attempt has timed out although the server is available. That is so if the server itself has
// cancelled the statement, or has responded on other connections during the second half of the attempt.
func (d *Database) isSlow(err error) bool {
	const statementTimeout, lockTimeout = "57014", "55P03"
	if state := sqlState(err); state == statementTimeout || state == lockTimeout {
		return true
	}
	if _, connecting := errors.AsType[*pgconn.ConnectError](err); connecting || !errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	at := d.availability.respondedAt.Load()
	return at != nil && time.Since(*at) < attemptTimeout/2
}

// probe returns an error if the server is unavailable. It uses a new connection, because the pool's connections may all
// be waiting for locks, which is no outage.
func (d *Database) probe() error {
	a := d.availability
	a.probing.Lock()
	defer a.probing.Unlock()
	if time.Now().Before(a.nextProbe) {
		return a.probeErr
	}
	started := time.Now()
	a.probeErr = d.ping()
	a.nextProbe = time.Now().Add(max(probeInterval, time.Since(started))) // so that requests rarely wait for a slow probe
	const tooManyConnections = "53300"
	if a.probeErr == nil || !IsAway(a.probeErr) || sqlState(a.probeErr) == tooManyConnections {
		a.probeErr = nil
		a.onResult(nil)
	}
	return a.probeErr
}

func (d *Database) ping() error {
	ctx, cancel := context.WithTimeout(d.ending, pingTimeout)
	defer cancel()
	config := d.pool.Config()
	if err := config.BeforeConnect(ctx, config.ConnConfig); err != nil {
		return err
	}
	connection, err := pgconn.ConnectConfig(ctx, &config.ConnConfig.Config)
	if err != nil {
		return err
	}
	defer func() { _ = connection.Close(ctx) }()
	return connection.Ping(ctx) // a pooler accepts connections without its server
}

// checkOutage returns an error if the server has been unavailable for longer than the grace period.
func (d *Database) checkOutage() error {
	if d.availability.silence() < outageGrace {
		return nil
	}
	if err := d.probe(); err != nil && d.availability.silence() >= outageGrace {
		return d.unavailable(err)
	}
	return nil
}

// unavailable returns the error for a request that does not wait. API clients see its message, so only its cause names
// the database.
func (d *Database) unavailable(cause error) error {
	return failure.New(failure.KindBusy, d.options.What+" is unavailable; try again later", fmt.Errorf("%w: %s%s", ErrAway, d.name, errorSuffix(cause)))
}

// doPromptly is [Database.Do] for a new request. It retries only for the grace period, and interrupts an attempt that
// hangs during an outage.
func (d *Database) doPromptly(ctx context.Context, verb string, attempt func(context.Context) error) error {
	if err := d.checkOutage(); err != nil {
		return err
	}
	watched, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher := time.AfterFunc(probeInterval, func() {
		for watched.Err() == nil {
			if err := d.checkOutage(); err != nil {
				cancel(err)
			}
			_ = backoff.Sleep(watched, probeInterval) // the loop's condition notices a cancellation
		}
	})
	defer watcher.Stop()
	switch err := d.retry(watched, outageGrace, attempt); {
	case err == nil || ctx.Err() != nil || d.ending.Err() != nil:
		return d.Told(ctx, verb, err)
	case watched.Err() != nil:
		return context.Cause(watched)
	case IsAway(err) && !isFull(err):
		return d.unavailable(err)
	default:
		return d.Told(ctx, verb, err)
	}
}

// Submit calls write, which passes a change to another goroutine and waits for the result. Such a change cannot be
// withdrawn, so during an outage Submit rejects a new HTTP request with [failure.Busy] instead of calling write.
func (d *Database) Submit(ctx context.Context, write func() error) error {
	for a := d.availability; (a.failing.Load() || a.silence() > probeInterval) && connshare.FailsFast(ctx); {
		err := d.probe()
		if err == nil {
			break
		}
		if a.silence() >= outageGrace {
			return d.unavailable(err)
		}
		if err := backoff.Sleep(ctx, probeInterval); err != nil {
			return err
		}
	}
	connshare.AcceptWrite(ctx)
	return write()
}
