// Package ratelimit shares the rate limit of a model provider between tenants and users.
//
// A provider limits the requests or the tokens of each key and model. The limit is not configured, and other processes
// may use part of it, so it is estimated from the provider's rejections. A queue exists only from a rejection until the
// pressure has ended. Even then, only those who are rejected repeatedly enter it, and it delays them only once most of their
// requests are rejected.
//
//	queues.go   the queues of a process, and the limits on their size
//	client.go   how a Run waits, and reports what became of its request
//	senders.go  whose requests enter a queue
//	queue.go    which request is next
//	pace.go     when it may be sent
//	cost.go     how much of the limit it uses
package ratelimit

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// openAfter is how long an empty queue lasts after the latest sign of pressure.
const openAfter = 15 * time.Second

// Queues holds the queues of a process. Set the exported fields before its first use. It is safe for concurrent use.
type Queues struct {
	// Policy and Secrets identify a tenant's own key, as they do for the router.
	Policy  modelrouter.Policy
	Secrets secret.Resolver
	// Runs and RunsPerTenant are the numbers of Runs that the process may execute. A Run keeps its slot while it is in a
	// queue, so the queues together take at most half of each number.
	Runs, RunsPerTenant int
	Logger              *zap.Logger

	// count is the number of queues. While it is 0, a request needs no lock.
	count atomic.Int64

	mu sync.Mutex
	// queues holds the queues of each target, by the identity of their key.
	queues map[target]map[string]*queue
	// waiting counts the waiting Runs by tenant, and byUser those of each tenant by principal.
	waiting fair.Counter
	byUser  map[string]*fair.Counter
}

// target names a model, and the tenant if that has its own key for the endpoint.
type target struct{ endpoint, model, tenant string }

// key names a rate limit. identity distinguishes the keys that the users of a tenant have under one name.
type key struct {
	target
	identity string
}

// Waiting returns the number of Runs whose request is in a queue.
func (qs *Queues) Waiting() int {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return qs.waiting.Total()
}

// Stalled returns the IDs of the Runs that may wait for minutes, and those of their roots. Such a Run waits in a queue
// without a timeout, or has been rejected more than once in a row, so that it backs off outside the queue.
func (qs *Queues) Stalled() (ids []string) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, byKey := range qs.queues {
		for _, q := range byKey {
			ids = q.appendStalled(ids)
		}
	}
	return ids
}

// keyOf returns the limit that applies to a Run's request. It returns false if the router will not send the request.
// Reading a tenant's secret may be slow, so with onlyQueued it also returns false if the model has no queue.
func (qs *Queues) keyOf(ctx context.Context, run *Run, request Request, onlyQueued bool) (_ key, found bool) {
	if onlyQueued && qs.count.Load() == 0 {
		return key{}, false
	}
	destination := target{endpoint: modelrouter.Canonical(request.Endpoint), model: request.Model}
	credential, err := qs.Policy(run.Scope.Tenant, destination.endpoint)
	if credential != "" {
		destination.tenant = run.Scope.Tenant
	}
	if err != nil || (onlyQueued && !qs.hasQueue(destination)) {
		return key{}, false
	}
	if credential == "" {
		return key{target: destination}, true
	}
	own, err := qs.Secrets.Resolve(ctx, run.Scope, credential)
	return key{destination, own.Identity}, err == nil
}

func (qs *Queues) hasQueue(destination target) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return len(qs.queues[destination]) > 0
}

// bypass returns a permit, if a user's request may be sent without entering a limit's queue.
func (qs *Queues) bypass(k key, scope messages.Scope, request Request) (_ Permit, granted bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.find(k)
	if q == nil {
		return Permit{Request: request}, true
	}
	if q.holds(scope, time.Now()) {
		return Permit{}, false
	}
	return Permit{Request: request, queue: q, BesideQueue: q.pace.isPacing()}, true
}

// The methods below need qs.mu.

func (qs *Queues) find(k key) *queue { return qs.queues[k.target][k.identity] }

func (qs *Queues) create(k key) *queue {
	if qs.queues == nil {
		qs.queues = map[target]map[string]*queue{}
		qs.byUser = map[string]*fair.Counter{}
	}
	if qs.queues[k.target] == nil {
		qs.queues[k.target] = map[string]*queue{}
	}
	q := &queue{key: k, pace: newPace(), senders: newSenders(), pressedAt: time.Now()}
	q.timer = time.AfterFunc(openAfter, func() {
		qs.mu.Lock()
		defer qs.mu.Unlock()
		qs.dispatch(q)
	})
	qs.queues[k.target][k.identity] = q
	qs.count.Add(1)
	return q
}

func (qs *Queues) remove(q *queue) {
	q.timer.Stop()
	delete(qs.queues[q.key.target], q.key.identity)
	if len(qs.queues[q.key.target]) == 0 {
		delete(qs.queues, q.key.target)
	}
	qs.count.Add(-1)
	if q.pace.isPacing() {
		qs.Logger.Info("requests no longer wait for a model's rate limit", q.key.fields()...)
	}
}

func (k key) fields() []zap.Field {
	fields := []zap.Field{zap.String("endpoint", cmp.Or(k.endpoint, modelrouter.Default)), zap.String("model", k.model)}
	if k.tenant != "" {
		fields = append(fields, zap.String("tenant", k.tenant))
	}
	return fields
}

// dispatch grants the requests of q that may be sent now, and sets its timer. It removes q if the pressure has ended.
// Call it after each change of q.
func (qs *Queues) dispatch(q *queue) {
	if qs.find(q.key) != q {
		return
	}
	now := time.Now()
	w, overtakes, wakeAt := q.next(now)
	for w != nil {
		qs.finish(w.wait, q.serve(w, overtakes, now), nil)
		w, overtakes, wakeAt = q.next(now)
	}
	if wakeAt.IsZero() {
		wakeAt = q.pressedAt.Add(openAfter)
	}
	if wakeAt.After(now) {
		q.timer.Reset(wakeAt.Sub(now))
	} else {
		qs.remove(q)
	}
}

// enter adds a wait's requests to their queues, and grants one if it may be sent now. If the Run must wait and there is no
// capacity for it, this or another of its user's waits ends with [ErrFull]. It may also end with [ErrExhausted].
func (qs *Queues) enter(w *wait) {
	scope := w.run.Scope
	users := cmp.Or(qs.byUser[scope.Tenant], &fair.Counter{})
	fits := hasCapacity(&qs.waiting, scope.Tenant, qs.Runs/2) && hasCapacity(users, scope.Principal, qs.RunsPerTenant/2)
	qs.byUser[scope.Tenant] = users
	users.Add(scope.Principal, 1)
	qs.waiting.Add(scope.Tenant, 1)
	for _, waiter := range w.waiters {
		waiter.queue.add(waiter)
	}
	for _, waiter := range w.waiters {
		qs.dispatch(waiter.queue)
	}
	first := w.waiters[0]
	switch {
	case w.finished:
	case w.hasFallback && first.queue.senders.isExhausted(scope):
		qs.withdraw(w, ErrExhausted)
	case !fits && w.mayLeave:
		qs.withdraw(first.queue.userOf(scope).surplus(first).wait, ErrFull)
	}
}

// hasCapacity reports whether a tenant or user may add a Run. However low the limit is, the last slot is for another one.
func hasCapacity(counter *fair.Counter, name string, limit int) bool {
	limit = max(limit, 2)
	isLast := counter.Total() == limit-1
	return counter.Fits(name, 1, limit) && (!isLast || counter.Held(name) == 0)
}

// withdraw ends a wait without a permit, unless it has finished.
func (qs *Queues) withdraw(w *wait, err error) {
	if w.finished {
		return
	}
	qs.finish(w, Permit{}, err)
	for _, waiter := range w.waiters {
		qs.dispatch(waiter.queue) // its user's next request may be smaller
	}
}

// finish removes a wait from all its queues, and passes the result to the Run.
func (qs *Queues) finish(w *wait, permit Permit, err error) {
	for _, waiter := range w.waiters {
		waiter.queue.remove(waiter)
	}
	scope := w.run.Scope
	qs.byUser[scope.Tenant].Add(scope.Principal, -1)
	qs.waiting.Add(scope.Tenant, -1)
	if qs.waiting.Held(scope.Tenant) == 0 {
		delete(qs.byUser, scope.Tenant)
	}
	w.permit = permit
	w.err = err
	w.finished = true
	close(w.done)
}
