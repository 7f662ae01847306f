package scheduler

import (
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/journal"
)

// callerGrace is how long this process waits before it notifies other processes that a Run can be claimed. A Go program
// often calls Resume right after Approve, and its callbacks would receive nothing if another process claimed the Run
// first. The delay applies after a decision made through the Go API. If this process does not serve, it applies to
// every notification that a Run can be claimed.
const callerGrace = 25 * time.Millisecond

type (
	// hinted is the event that a Run has new records in the store. local means that this process wrote them, so the
	// other processes have not been notified yet.
	hinted struct {
		wakeup.Hint
		local bool
	}
	// announce is the effect that passes a hint to the other processes.
	announce struct{ wakeup.Hint }
	// awaited is the event that [Scheduler.Await] posts. It sends the Run's delayed hint to the other processes now.
	awaited struct{ id string }
)

// hinting holds the pending hints that a Run can be claimed ([wakeup.Claimable]). Its maps are keyed by Run ID.
type hinting struct {
	// afterAttempts holds the hints that arrived while their Run was being inspected or executed. That attempt may have
	// missed the records that the hint announces, so the hint is processed again after the attempt.
	afterAttempts map[string]hinted
	// delayed holds the hints that are sent to the other processes once callerGrace has elapsed.
	delayed map[string]delayedHint
}

type delayedHint struct {
	wakeup.Hint
	due time.Time
}

// Wake reports that this process has appended to a Run which it does not execute, as with an approval. The scheduler
// claims the Run if it can, and otherwise passes the hint to the other processes. Wake does not block.
func (s *Scheduler) Wake(hint wakeup.Hint) { s.hint(hinted{hint, true}) }

// Await reports that a caller only waits for a Run, and will not resume it. A hint that is delayed by [callerGrace] is
// then sent to the other processes immediately. Await does not block.
func (s *Scheduler) Await(id string) { s.post(awaited{id}) }

func (s *Scheduler) hint(e hinted) {
	if s.deps.Changed != nil {
		s.deps.Changed(e.RunID)
	}
	s.post(e)
}

func (s *Scheduler) onPeerHints(hints []wakeup.Hint) {
	for _, hint := range hints {
		s.hint(hinted{Hint: hint})
	}
}

func (m *machine) onHinted(e hinted) {
	r := m.runs[e.RunID]
	busy := r != nil && r.phase != waiting
	if busy && r.phase == executing {
		m.emit(forward{run.CancelRequested{RunID: e.RunID}}) // the actor reads the newer records
	}
	switch {
	case e.Kind == wakeup.Claimable && busy:
		e.local = e.local || m.afterAttempts[e.RunID].local
		m.afterAttempts[e.RunID] = e
	case e.Kind == wakeup.Claimable:
		if !m.claimHinted(r, e.Hint) && e.local {
			m.offer(e.Hint)
		}
	case e.Kind == wakeup.Owned && busy && r.phase == executing:
	default:
		if r != nil && !busy && r.held {
			m.check(r) // the caller's handle gets the records
		}
		if e.local {
			m.emit(announce{e.Hint})
		}
	}
}

// claimHinted starts to claim the Run that a hint names: it takes a slot and inspects the Run. It does nothing and
// returns false unless the next tick or poll would claim the Run anyway. A hint therefore cannot overtake Runs that
// wait for a slot. r is nil if the machine does not know the Run, and otherwise must be in the waiting phase.
func (m *machine) claimHinted(r *entry, hint wakeup.Hint) bool {
	if r != nil && r.failures == 0 {
		r.claimAt = m.now
		r.idle = idleness{}
	}
	switch {
	case m.starting[hint.RunID] > 0, r != nil && !m.claimable(r):
		return false
	case r != nil && r.tracked:
	case !m.claimsNext(hint.RunID, hint.Watched) || !m.hasCapacity(hint.Tenant):
		if m.backlog != noBacklog && m.servers > 0 {
			m.pollSoon() // a listing decides which Run is next
		}
		return false
	case r == nil:
		r = m.entry(journal.Orphan{RunID: hint.RunID, Tenant: hint.Tenant})
		r.fromHint = true
	}
	r.cancel = r.cancel || m.withdrawn[r.id] > 0
	m.startClaim(r)
	return true
}

// rejectHint removes a Run from the machine if the Run is known only from a hint that turns out to be wrong. It reports
// whether it removed the Run. A hint is wrong if the first inspection cannot read the Run, or if the hint names the
// wrong tenant. The Run's slot would otherwise count against that tenant.
func (m *machine) rejectHint(r *entry, e inspected) bool {
	onlyHinted := r.fromHint && r.handle == nil && !r.tracked
	confirmed := e.err == nil && e.snapshot.drive.Scope.Tenant == r.tenant
	wrong := onlyHinted && !confirmed
	r.fromHint = false
	if wrong {
		m.forget(r, nil)
	}
	return wrong
}

// repeatHint passes a saved hint for the Run id to onHinted again, if there is one. Hints are saved while a Run is
// being inspected or executed, because that attempt may miss the new records. status is the Run's status after the
// attempt. If the Run has finished or is executing again, the hint is dropped.
func (m *machine) repeatHint(id string, status journal.Status) {
	e, found := m.afterAttempts[id]
	if !found {
		return
	}
	delete(m.afterAttempts, id)
	// If the Run is about to execute, the hint is not needed: the actor's claim conflicts with any newer records, and
	// it then reads them.
	if r := m.runs[id]; !status.Ended() && (r == nil || r.phase != executing) {
		m.onHinted(e)
	}
}

// leaveToCaller drops a Run's pending hints, and abandons an inspection that only a hint has caused, so that the
// scheduler does not claim the Run. It is called when a caller is about to resume the Run with callbacks, which would
// receive nothing if the scheduler claimed it first.
func (m *machine) leaveToCaller(id string) {
	delete(m.delayed, id)
	delete(m.afterAttempts, id)
	if r := m.runs[id]; r != nil && r.fromHint && r.phase.isInspection() && !r.tracked && !r.cancel && !r.adoptAgain {
		m.forget(r, nil)
	}
}

// offer notifies the other processes of a claimable Run that this one does not claim, either now or after
// [callerGrace].
func (m *machine) offer(hint wakeup.Hint) {
	if (m.servers > 0 && !hint.MayResume) || m.draining {
		m.emit(announce{hint})
	} else {
		m.delay(hint)
	}
}

func (m *machine) delay(hint wakeup.Hint) {
	if len(m.delayed) == 0 {
		m.emit(tickAfter{callerGrace})
	}
	m.delayed[hint.RunID] = delayedHint{hint, m.now.Add(callerGrace)}
}

// endDueDelays sends to the other processes each delayed hint that has waited for callerGrace. During a drain, it sends
// all of them.
func (m *machine) endDueDelays() {
	if len(m.delayed) == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(m.delayed)) {
		if m.draining || !m.now.Before(m.delayed[id].due) {
			m.endDelay(id)
		}
	}
}

// endDelay sends a Run's delayed hint to the other processes now, if there is one.
func (m *machine) endDelay(id string) {
	if delayed, found := m.delayed[id]; found {
		delete(m.delayed, id)
		m.emit(announce{delayed.Hint})
	}
}
