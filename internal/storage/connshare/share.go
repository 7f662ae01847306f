// Package connshare shares database connections between tenants, so that neither a tenant's many queries nor a
// lock on its rows keeps the others waiting.
package connshare

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// maxWait limits how long a call waits for a connection.
	maxWait           = 30 * time.Second
	interruptInterval = 250 * time.Millisecond
)

var errTimeout = failure.New(failure.KindBusy, "too many requests are waiting for the database; try again later", context.DeadlineExceeded)

// Share admits calls to a pool of connections. Waiting tenants take turns, and one tenant leaves a quarter of the
// pool to the others: of 4 connections, it can use 3. It is safe for concurrent use.
type Share struct {
	// Interrupt, if set, is called four times a second while a call waits. If it returns an error, so does the call.
	Interrupt func(context.Context) error

	slots *fair.Semaphore
	// watchers limits each tenant's watchers that use a connection or are in the queue for one; see [ForWatcher]. It has
	// no limit on the total, so that one tenant's long queue does not delay the watchers of another.
	watchers *fair.Semaphore
	// succeeded counts the calls that have returned no error.
	succeeded atomic.Int64
}

// New returns the Share of a pool with the given number of connections.
func New(connections int) *Share {
	total := int64(connections)
	perTenant := max(total*3/4, 1)
	return &Share{
		slots:    fair.New(fair.Limits{Total: total, PerTenant: perTenant}),
		watchers: fair.New(fair.Limits{Total: math.MaxInt32, PerTenant: perTenant + maxQueuedWatchers}),
	}
}

// Do calls use, which may occupy one connection, when it is the tenant's turn. It fails with [failure.Busy] if that
// takes 30 seconds, or longer if ctx is from [ForWatcher].
func (s *Share) Do(ctx context.Context, tenant string, use func() error) error {
	hold := s.slots.NewHold(tenant)
	defer hold.Release()
	if waitsAsWatcher(ctx) {
		place := s.watchers.NewHold(tenant)
		defer place.Release()
		if err := s.awaitAsWatcher(ctx, place, hold); err != nil {
			return err
		}
	} else if !hold.TryGrow(1) {
		if err := s.await(ctx, hold); err != nil {
			return err
		}
	}
	err := use()
	if err == nil {
		s.succeeded.Add(1)
	}
	return err
}

func (s *Share) await(ctx context.Context, hold *fair.Hold) error {
	limited, stop := context.WithTimeoutCause(ctx, maxWait, errTimeout)
	defer stop()
	waiting, cancel := context.WithCancelCause(limited)
	defer cancel(nil)
	if s.Interrupt != nil {
		defer time.AfterFunc(interruptInterval, func() {
			for waiting.Err() == nil {
				if err := s.Interrupt(ctx); err != nil {
					cancel(err)
				}
				_ = backoff.Sleep(waiting, interruptInterval) // the loop's condition notices a cancellation
			}
		}).Stop()
	}
	if hold.Grow(waiting, 1) == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return context.Cause(waiting)
}
