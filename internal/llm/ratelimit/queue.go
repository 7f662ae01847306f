package ratelimit

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/messages"
)

// queue holds the requests that wait for one rate limit. [Queues.mu] guards it.
type queue struct {
	key     key
	pace    pace
	senders senders
	tenants fair.Turns[tenant]
	// pressedAt is when a request was last rejected, or last had a long wait.
	pressedAt time.Time
	// timer fires when the next request may be sent, or when the empty queue is to be removed.
	timer *time.Timer
}

type tenant struct {
	users fair.Turns[user]
	// waiters counts the requests of all users.
	waiters int
}

type user struct {
	// waiters is sorted from the oldest root Run to the newest, and then by arrival.
	waiters []*waiter
	// newestNext reports whether it is the turn of the newest root Run, and not of the oldest.
	newestNext bool
}

// waiter is a request in a queue.
type waiter struct {
	*wait
	queue   *queue
	request Request
}

func compareRoots(a, b *waiter) int {
	return cmp.Or(a.rootStarted.Compare(b.rootStarted), cmp.Compare(a.run.Root, b.run.Root))
}

// next returns the user's request whose turn it is. Serving the oldest Runs lets some of a long batch finish before
// their deadline. Serving the newest lets a chat pass that batch.
func (u *user) next() *waiter {
	if !u.newestNext {
		return u.waiters[0]
	}
	first, _ := slices.BinarySearchFunc(u.waiters, u.waiters[len(u.waiters)-1], compareRoots)
	return u.waiters[first]
}

// surplus returns the request that must leave if there is no capacity for the newcomer, which has already been added.
// That is the newcomer itself, unless it would be served next. It then replaces the request that would be served last.
func (u *user) surplus(newcomer *waiter) *waiter {
	isOldest := compareRoots(newcomer, u.waiters[0]) == 0
	isNewest := compareRoots(newcomer, u.waiters[len(u.waiters)-1]) == 0
	if middle := u.waiters[(len(u.waiters)-1)/2]; middle.mayLeave && (isOldest || isNewest) {
		return middle
	}
	return newcomer
}

func (q *queue) userOf(scope messages.Scope) *user {
	return q.tenants.Join(scope.Tenant).users.Join(scope.Principal)
}

func (q *queue) add(w *waiter) {
	q.tenants.Join(w.run.Scope.Tenant).waiters++
	u := q.userOf(w.run.Scope)
	position, _ := slices.BinarySearchFunc(u.waiters, w, func(other, added *waiter) int { return cmp.Or(compareRoots(other, added), -1) })
	u.waiters = slices.Insert(u.waiters, position, w)
}

func (q *queue) remove(w *waiter) {
	scope := w.run.Scope
	t := q.tenants.Join(scope.Tenant)
	t.waiters--
	u := t.users.Join(scope.Principal)
	u.waiters = slices.DeleteFunc(u.waiters, func(other *waiter) bool { return other == w })
	if len(u.waiters) == 0 {
		t.users.Leave(scope.Principal)
	}
	if t.users.Len() == 0 {
		q.tenants.Leave(scope.Tenant)
	}
}

// holds reports whether a user's next request must enter the queue. It must if the user or their tenant is being rejected,
// or if it would overtake their waiting requests. A tenant counts only if many of its users wait, as when each Run of a
// batch has its own principal.
func (q *queue) holds(scope messages.Scope, now time.Time) bool {
	if q.senders.isHeld(scope, now) {
		return true
	}
	t := q.tenants.Find(scope.Tenant)
	return t != nil && (t.users.Find(scope.Principal) != nil || t.users.Len() >= manyRejections)
}

func (q *queue) appendStalled(ids []string) []string {
	for id, run := range q.senders.runs {
		if run.rejections > 1 {
			ids = append(ids, id, run.root)
		}
	}
	for t := range q.tenants.All() {
		for u := range t.users.All() {
			for _, w := range u.waiters {
				if !w.hasTimeout {
					ids = append(ids, w.run.ID, w.run.Root)
				}
			}
		}
	}
	return ids
}

// next returns the first request in turn that may be sent now. If there is none, it returns when there will be one, or
// the zero time if the queue is empty.
//
// A small request may be ready before a large one whose turn it is; see [pace.readyAt]. It goes first only if its tenant, or
// within a tenant its user, has no more requests waiting. A chat thus passes a batch of long documents, but a batch of
// short questions does not pass a long chat.
func (q *queue) next(now time.Time) (_ *waiter, overtakes bool, soonest time.Time) {
	fewestOfTenant := math.MaxInt
	for t := range q.tenants.All() {
		if t.waiters > fewestOfTenant {
			continue
		}
		fewestOfUser := math.MaxInt
		for u := range t.users.All() {
			if len(u.waiters) > fewestOfUser {
				continue
			}
			w := u.next()
			pausedUntil := q.senders.users[w.run.Scope].pausedUntil
			ready := later(q.pace.readyAt(q.senders.sizeOf(w.run, w.request.Bytes), overtakes), pausedUntil)
			if !ready.After(now) {
				return w, overtakes, now
			}
			if soonest.IsZero() || ready.Before(soonest) {
				soonest = ready
			}
			if pausedUntil.After(now) {
				continue
			}
			overtakes = true
			fewestOfTenant = t.waiters
			fewestOfUser = len(u.waiters)
		}
	}
	return nil, false, soonest
}

// nextSpared returns a request of the user, or of their tenant, that need not wait for the pace, or nil.
//
// Tenants and users take turns, so one who has a low limit of their own would hold all others in the queue to that limit.
// So each accepted request of a spared sender releases one more, until they have none waiting or are rejected too.
func (q *queue) nextSpared(scope messages.Scope) *waiter {
	t := q.tenants.Find(scope.Tenant)
	if t == nil {
		return nil
	}
	if q.senders.isSpared(q.senders.tenants[scope.Tenant]) {
		for u := range t.users.All() {
			return u.next()
		}
	}
	if u := t.users.Find(scope.Principal); u != nil && q.senders.isSpared(q.senders.users[scope]) {
		return u.next()
	}
	return nil
}

// serve ends the turn of a request's tenant and user, and returns the request's permit.
func (q *queue) serve(w *waiter, overtakes bool, now time.Time) Permit {
	scope := w.run.Scope
	u := q.userOf(scope)
	u.newestNext = !u.newestNext
	q.tenants.Join(scope.Tenant).users.Served(scope.Principal)
	q.tenants.Served(scope.Tenant)
	if now.Sub(w.since) > maxPause {
		q.pressedAt = now
	}
	number := q.pace.send(q.senders.sizeOf(w.run, w.request.Bytes), overtakes, now)
	return Permit{Request: w.request, queue: q, number: number}
}
