package connshare

import (
	"context"
	"sync/atomic"
)

// maxQueuedWatchers is how many of a tenant's watchers can wait in its queue for the first query of a read.
const maxQueuedWatchers = 16

type watcherKey struct{}

// ForWatcher returns the context for one read by an event stream that follows a Run. It is a context value because it
// passes through public store interfaces.
//
// Thousands of streams can poll faster than an overloaded process reads. In one queue, they would make the reads of the
// Runs themselves time out, so that no Run finishes and no stream ends. So only a few watchers enter a tenant's queue at
// a time, and the others wait outside it. A read's later queries enter directly, because the read may hold a part of the
// memory budget by then.
func ForWatcher(ctx context.Context) context.Context {
	return context.WithValue(ctx, watcherKey{}, new(atomic.Bool))
}

func isWatcher(ctx context.Context) bool { return ctx.Value(watcherKey{}) != nil }

// takeFirstQuery returns true once for each context from [ForWatcher].
func takeFirstQuery(ctx context.Context) bool {
	taken, ok := ctx.Value(watcherKey{}).(*atomic.Bool)
	return ok && !taken.Swap(true)
}

type urgentKey struct{}

// Urgent returns a context whose queries go to the front of their tenant's queue. It is for the small reads with which a
// Run confirms its appends and its ownership. Such a confirmation is valid for less than a lease, so after a longer wait
// the Run would only queue again. The newest query goes first, so that some Runs proceed even if all of them are waiting.
func Urgent(ctx context.Context) context.Context {
	return context.WithValue(ctx, urgentKey{}, true)
}

func isUrgent(ctx context.Context) bool { return ctx.Value(urgentKey{}) != nil }
