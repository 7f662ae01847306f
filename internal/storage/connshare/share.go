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
	"github.com/psych-systems/psych-go/internal/base/outage"
)

const (
	// maxWait limits how long a call waits for a connection. maxLongWait replaces it for the callers that [Share.Do] names.
	maxWait           = 30 * time.Second
	maxLongWait       = 10 * maxWait
	interruptInterval = 250 * time.Millisecond
)

var errTimeout = failure.New(failure.KindBusy, "too many requests are waiting for the database; try again later", context.DeadlineExceeded)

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
// takes 30 seconds.
//
// Two kinds of caller would only join the same queue again after that error: an HTTP request that has stored something
// or started its response, and a watcher outside any request, such as psych.Runtime.Stream. They wait for five minutes,
// provided that some call succeeds every 30 seconds. A watcher may wait that long twice; see [ForWatcher].
func (s *Share) Do(ctx context.Context, tenant string, use func() error) error {
	if takeFirstQuery(ctx) {
		watcherSlot := s.watchers.NewHold(tenant)
		defer watcherSlot.Release()
		if err := s.acquire(ctx, watcherSlot); err != nil {
			return err
		}
	}
	connection := s.newConnectionHold(ctx, tenant)
	defer connection.Release()
	if err := s.acquire(ctx, connection); err != nil {
		return err
	}
	err := use()
	if err == nil {
		s.succeeded.Add(1)
	}
	return err
}

func (s *Share) newConnectionHold(ctx context.Context, tenant string) *fair.Hold {
	if isUrgent(ctx) {
		return s.slots.NewUrgentHold(tenant)
	}
	return s.slots.NewHold(tenant)
}

func (s *Share) acquire(ctx context.Context, hold *fair.Hold) error {
	if hold.TryGrow(1) {
		return nil
	}
	if waitsLong(ctx) {
		return s.awaitLong(ctx, hold)
	}
	return s.await(ctx, hold)
}

func waitsLong(ctx context.Context) bool {
	if outage.FailsFast(ctx) {
		return false
	}
	return outage.Accepted(ctx) > 0 || isWatcher(ctx)
}

func (s *Share) awaitLong(ctx context.Context, hold *fair.Hold) error {
	limited, stop := context.WithTimeoutCause(ctx, maxLongWait, errTimeout)
	defer stop()
	waiting, cancel := context.WithCancelCause(limited)
	defer cancel(nil)
	succeeded := s.succeeded.Load()
	defer time.AfterFunc(maxWait, func() {
		for waiting.Err() == nil {
			current := s.succeeded.Load()
			if current == succeeded {
				cancel(errTimeout)
			}
			succeeded = current
			_ = backoff.Sleep(waiting, maxWait) // the loop's condition notices a cancellation
		}
	}).Stop()
	if hold.Grow(waiting, 1) == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return context.Cause(waiting)
}

func (s *Share) await(ctx context.Context, hold *fair.Hold) error {
	limited, stop := context.WithTimeoutCause(ctx, maxWait, errTimeout)
	defer stop()
	waiting, cancel := context.WithCancelCause(limited)
	defer cancel(nil)
	if s.Interrupt != nil && outage.FailsFast(ctx) {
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
