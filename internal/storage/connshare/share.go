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

const interruptInterval = 250 * time.Millisecond

// ErrTimeout reports a query that was not sent, because it waited too long for a connection.
var ErrTimeout error = failure.New(failure.KindBusy, "too many requests are waiting for the database; try again later", context.DeadlineExceeded)

// Share admits calls to a pool of connections. Waiting tenants take turns, and one tenant leaves a quarter of the
// pool to the others: of 4 connections, it can use 3. It is safe for concurrent use.
type Share struct {
	// Interrupt, if set, is called four times a second while a new HTTP request waits. If it returns an error, so does
	// the request's call.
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
// takes longer than the caller's timeout; see [policy].
func (s *Share) Do(ctx context.Context, tenant string, use func() error) error {
	p := policyOf(ctx)
	if p.priority == limited && takeFirstQuery(ctx) {
		watcherSlot := s.watchers.NewHold(tenant)
		defer watcherSlot.Release()
		if err := s.acquire(ctx, watcherSlot, p.timeout); err != nil {
			return err
		}
	}
	connection := s.newConnectionHold(tenant, p.priority)
	defer connection.Release()
	if err := s.acquire(ctx, connection, p.timeout); err != nil {
		return err
	}
	err := use()
	if err == nil {
		s.succeeded.Add(1)
	}
	return err
}

func (s *Share) newConnectionHold(tenant string, p priority) *fair.Hold {
	switch p {
	case first:
		return s.slots.NewUrgentHold(tenant)
	case foremost:
		return s.slots.NewForemostHold(readinessQueue)
	default:
		return s.slots.NewHold(tenant)
	}
}

func (s *Share) acquire(ctx context.Context, hold *fair.Hold, timeout time.Duration) error {
	if hold.TryGrow(1) {
		return nil
	}
	if observer, ok := ctx.Value(observerKey{}).(WaitObserver); ok {
		observer.WaitStarted()
		defer observer.WaitEnded()
	}
	timed, stop := context.WithTimeoutCause(ctx, timeout, ErrTimeout)
	defer stop()
	waiting, cancel := context.WithCancelCause(timed)
	defer cancel(nil)
	interval, check := s.outageCheck(ctx)
	defer time.AfterFunc(interval, func() {
		for waiting.Err() == nil {
			if err := check(); err != nil {
				cancel(err)
			}
			_ = backoff.Sleep(waiting, interval) // the loop's condition notices a cancellation
		}
	}).Stop()
	if hold.Grow(waiting, 1) == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return context.Cause(waiting)
}

// outageCheck returns a function that fails if a wait should end early because the database is down, and how often to call it.
func (s *Share) outageCheck(ctx context.Context) (interval time.Duration, check func() error) {
	if s.Interrupt != nil && FailsFast(ctx) {
		return interruptInterval, func() error { return s.Interrupt(ctx) }
	}
	succeeded := s.succeeded.Load()
	return shortWait, func() error {
		before := succeeded
		succeeded = s.succeeded.Load()
		if succeeded == before {
			return ErrTimeout
		}
		return nil
	}
}
