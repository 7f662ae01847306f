package connshare

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/outage"
)

const (
	// maxQueuedWatchers is about how many reads of a tenant's watchers can be ahead of another call of that tenant.
	maxQueuedWatchers = 16
	// maxWatcherWaits is how many times maxWait a watcher's read may wait in all.
	maxWatcherWaits = 10
)

type watcherKey struct{}

// ForWatcher returns the context for the reads of an event stream that follows a Run. It is a context value because it
// passes through public store interfaces.
//
// Thousands of streams can poll faster than an overloaded process reads. In one queue, they would make the reads of the
// Runs themselves time out, so that no Run finishes and no stream ends. So only a few watchers are in a tenant's queue at
// a time, and the others wait outside it. They also wait longer than other calls, because the client of a stream that
// fails only reconnects: up to five minutes, provided that some call succeeds every 30 seconds.
func ForWatcher(ctx context.Context) context.Context {
	return context.WithValue(ctx, watcherKey{}, true)
}

// waitsAsWatcher reports whether ctx is from [ForWatcher]. It excludes an HTTP request that has neither stored anything
// nor started its response, which needs a prompt error instead.
func waitsAsWatcher(ctx context.Context) bool {
	return ctx.Value(watcherKey{}) != nil && !outage.FailsFast(ctx)
}

// awaitAsWatcher acquires one of the tenant's places for watchers, and then a connection.
func (s *Share) awaitAsWatcher(ctx context.Context, place, connection *fair.Hold) error {
	waiting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	succeeded := s.succeeded.Load()
	defer time.AfterFunc(maxWait, func() {
		s.sleepWhileCallsSucceed(waiting, succeeded)
		cancel(errTimeout)
	}).Stop()
	err := place.Grow(waiting, 1)
	if err == nil {
		err = connection.Grow(waiting, 1)
	}
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return context.Cause(waiting)
}

// sleepWhileCallsSucceed is called when a watcher has waited for maxWait, and returns when it should time out. succeeded
// is the value of s.succeeded at the start of its wait.
func (s *Share) sleepWhileCallsSucceed(ctx context.Context, succeeded int64) {
	for range maxWatcherWaits - 1 {
		current := s.succeeded.Load()
		if current == succeeded {
			return
		}
		succeeded = current
		if backoff.Sleep(ctx, maxWait) != nil {
			return
		}
	}
}
