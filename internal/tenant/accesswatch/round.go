package accesswatch

import (
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
)

// roundInterval is the shortest time between two rounds. It is less than checkReuse, so that a round usually finishes
// before the results of the previous one are too old for a delta.
const roundInterval = checkReuse * 9 / 10

// maxQuickCheck is the longest duration of a check that is worth making in a round. A longer one probably waits for the
// network. It would make the round late for the other requests, which would then be checked twice.
const maxQuickCheck = 2 * time.Millisecond

// rounds checks the requests that are streaming deltas, all in one goroutine and once per roundInterval. A check that is
// made alone costs several times as much, because it wakes threads and finds the processor's caches cold.
//
// A round only saves work. If it is late, or an authenticator is slow or unavailable, a delta finds that the last check of
// its request is older than checkReuse, and makes its own.
type rounds struct {
	mu sync.Mutex
	// next holds the requests that have written a delta since the last round started.
	next      []member
	startedAt time.Time
	running   bool
}

// member is a request in a round.
type member struct {
	watch     *watch
	admission *admission
}

// join is called for each delta. It adds the request to the next round, and starts that if it is due. It does not wait for
// the round.
//
// If a request's deltas are far apart, a round's result would expire before the next one. Such a request checks itself, and
// so does one whose last check was slow.
func (r *rounds) join(w *watch, a *admission) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	isFrequent := now.Sub(a.deltaAt) < roundInterval
	a.deltaAt = now
	if !isFrequent || a.isSlow.Load() {
		return
	}
	if !a.inNextRound {
		a.inNextRound = true
		r.next = append(r.next, member{w, a})
	}
	// A request that streams alone gains nothing from another goroutine.
	if r.running || len(r.next) == 1 || now.Sub(r.startedAt) < roundInterval {
		return
	}
	r.running = true
	r.startedAt = now
	for _, m := range r.next {
		m.admission.inNextRound = false
	}
	go r.run(r.next)
	r.next = nil
}

// leave removes a request that has ended, which would otherwise stay in memory until the next round.
func (r *rounds) leave(a *admission) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a.inNextRound {
		r.next = slices.DeleteFunc(r.next, func(m member) bool { return m.admission == a })
	}
}

// run checks each request once. If the authenticator hangs, the request's own check hangs too, and cancels both after
// outageLimit.
func (r *rounds) run(members []member) {
	deadline := time.Now().Add(checkReuse)
	for _, m := range members {
		started := time.Now()
		if started.After(deadline) { // the remaining requests have checked themselves by now
			break
		}
		m.check(started)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = false
}

// check makes one attempt, and ends the request if it has lost access. It leaves other errors to the request's own check.
func (m member) check(now time.Time) {
	if !m.isWatched() || m.admission.isSlow.Load() {
		return
	}
	err := m.admission.recheck(m.admission.request)
	if err == nil {
		m.admission.roundAt.Store(&now)
	} else if failure.KindOf(err) == failure.KindAccessDenied && m.isWatched() {
		m.watch.end(err)
	}
}

func (m member) isWatched() bool {
	return m.watch.admitted.Load() != nil && m.watch.detached.Err() == nil
}
