package connshare

import (
	"context"
	"sync/atomic"
	"time"
)

// policy is how one kind of caller waits for the database.
type policy struct {
	priority priority
	// timeout limits the wait for a connection. A wait also ends after shortWait in which no query has succeeded.
	timeout time.Duration
	// failsIfLocked makes a write fail with [ErrLocked] instead of retrying.
	failsIfLocked bool
}

const shortWait, longWait = 30 * time.Second, 5 * time.Minute

// priority is a query's position among those of its tenant. Only foremost affects the turns of the tenants.
type priority int

const (
	// normal queries go in the order of their arrival.
	normal priority = iota
	// first queries go to the front, the newest before the others.
	first
	// limited queries enter the queue only a few at a time; see [ForWatcher].
	limited
	// foremost queries go before those of all tenants; see [ForReadiness].
	foremost
)

// The kinds of caller. A function below selects each one but the first. The kind travels in the context, because it passes
// through public store interfaces.
var (
	ordinary     = policy{priority: normal, timeout: shortWait}
	watcher      = policy{priority: limited, timeout: longWait}
	urgent       = policy{priority: first, timeout: shortWait}
	readiness    = policy{priority: foremost, timeout: shortWait}
	withoutRetry = policy{priority: normal, timeout: shortWait, failsIfLocked: true}
)

// policyOf returns how a context's queries wait. Within an HTTP request, the request's state decides the timeout. The client
// can safely repeat a new request. But once the request has stored something or started its response, the client would only
// join the same queue again.
func policyOf(ctx context.Context) policy {
	p := ordinary
	if c, ok := ctx.Value(callerKey{}).(*marked); ok {
		p = c.policy
	}
	switch {
	case FailsFast(ctx):
		p.timeout = shortWait
	case AcceptedWrites(ctx) > 0:
		p.timeout = longWait
	}
	return p
}

type callerKey struct{}

// marked is the context value of a kind of caller.
type marked struct {
	policy
	hasQueried atomic.Bool
}

func as(ctx context.Context, p policy) context.Context {
	return context.WithValue(ctx, callerKey{}, &marked{policy: p})
}

// takeFirstQuery returns true once for each context from [as].
func takeFirstQuery(ctx context.Context) bool {
	c, ok := ctx.Value(callerKey{}).(*marked)
	return ok && !c.hasQueried.Swap(true)
}

// maxQueuedWatchers is how many of a tenant's watchers can wait in its queue for the first query of a read.
const maxQueuedWatchers = 16

// ForWatcher returns the context for one read by a caller that follows a Run, such as an event stream or psych.Runtime.Wait.
//
// Thousands of streams can poll faster than an overloaded process reads. In one queue, they would make the reads of the
// Runs themselves time out, so that no Run finishes and no stream ends. So only a few watchers enter a tenant's queue at
// a time, and the others wait outside it, with a timeout of its own. A read's later queries enter directly, because the read
// may hold a part of the memory budget by then.
func ForWatcher(ctx context.Context) context.Context { return as(ctx, watcher) }

// Urgent returns the context for the small reads with which a Run confirms its appends and its ownership. Such a
// confirmation is valid for less than a lease, so after a longer wait the Run would only queue again. The newest query goes
// first, so that some Runs proceed even if all of them are waiting.
func Urgent(ctx context.Context) context.Context { return as(ctx, urgent) }

// ForReadiness returns the context for the read of a readiness check, which gets the next free connection. Behind the reads
// of many tenants it would time out, although the store is only busy.
func ForReadiness(ctx context.Context) context.Context { return as(ctx, readiness) }

// readinessQueue is the made-up tenant under which readiness checks wait, so that no tenant's limit applies to them.
const readinessQueue = "\x00readiness"

// WithoutRetry returns the context for a caller that holds something that other tenants need, and so must not wait for
// locked rows. For example, the webhook dispatcher releases its slot before it retries.
func WithoutRetry(ctx context.Context) context.Context { return as(ctx, withoutRetry) }

// WaitObserver is notified when a query has to wait for a connection, and again when that wait is over.
type WaitObserver interface {
	WaitStarted()
	WaitEnded()
}

type observerKey struct{}

// WithWaitObserver returns a context whose queries report their waits to observer.
func WithWaitObserver(ctx context.Context, observer WaitObserver) context.Context {
	return context.WithValue(ctx, observerKey{}, observer)
}
