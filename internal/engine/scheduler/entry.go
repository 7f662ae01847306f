package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
)

// phase is what this process is doing with a Run. It also determines whether the Run has a slot.
type phase int

const (
	// waiting means that the Run has no actor and no slot. A timer, a hint or a listing of the store wakes it.
	waiting phase = iota
	// checking means that an inspection reads the Run without a slot, for example to update its handle or to cancel it.
	checking
	// claiming means that an inspection reads the Run, and that a slot is held in which to execute it afterwards.
	claiming
	// executing means that the Run has an actor and a slot.
	executing
	// forgotten means that the machine has removed the entry. If it learns of the Run again, it creates a new one.
	forgotten
)

// transitions maps each phase to the phases that may follow it.
var transitions = map[phase][]phase{
	waiting:  {waiting, checking, claiming, executing, forgotten},
	checking: {waiting, checking, claiming, executing, forgotten},
	// A further inspection keeps the slot, so that no other Run takes it in between.
	claiming: {waiting, claiming, executing, forgotten},
	// A Run never has two actors. The Run leaves this phase only after its actor has stopped.
	executing: {waiting, checking, claiming, forgotten},
	forgotten: nil,
}

func (p phase) String() string {
	return [...]string{"waiting", "checking", "claiming", "executing", "forgotten"}[p]
}

func (p phase) hasSlot() bool { return p == claiming || p == executing }

func (p phase) isInspection() bool { return p == checking || p == claiming }

// entry is the machine's state for one Run that is waiting, being inspected or executing in this process.
type entry struct {
	id, tenant string
	phase      phase
	// attempt identifies the Run's current phase. It is taken from the counter machine.attempts at each change of
	// phase. An inspection's result that carries another number is stale, and is ignored.
	attempt uint64
	// fromHint is set during the first inspection of a Run that the machine knows only from a hint.
	fromHint bool
	// skippedWake is set while a parent executes from its cached log (see [family]). It is the effect that would
	// otherwise have woken the parent through the store. If the execution fails, the machine emits that effect after
	// all.
	skippedWake *wakeParent

	attachment
	timing
	instructions
	recovery
}

// attachment connects a Run to the caller who follows it. Its zero value means that the Run has no handle.
type attachment struct {
	handle Handle
	client *run.Client
	// held means that a caller has the handle, so it must stay open while the Run waits between executions. waited
	// means that the Run has entered the waiting phase at least once while the caller held the handle.
	held, waited bool
}

// timing determines when a waiting Run is inspected again.
type timing struct {
	// tracked means that the machine wakes the Run with its own timer, at claimAt. An untracked Run is claimed only
	// when a poll of the store finds it. Its entry exists only to keep the machine from claiming it before claimAt.
	tracked bool
	// claimAt is the earliest time at which the Run may be claimed. If the field tracked is set, the machine also reads
	// the Run from the store at checkAt, even if it cannot claim it yet.
	claimAt, checkAt time.Time
	// failures counts the consecutive failed attempts, for the backoff.
	failures int
	// idle is set if the latest inspection found that the Run's sub-agents had not changed. Until idle.until, further
	// inspections do not read them again.
	idle idleness
}

// instructions holds what callers have requested for a Run, until the machine can act on it.
type instructions struct {
	// cancel means that the Run is to be cancelled. The machine passes that on to the Run's actor, or has an inspection
	// record it.
	cancel bool
	// adopted means that [Scheduler.Adopt] was called, so the Run is claimed even if the process does not serve.
	// adoptAgain means that the call came during an inspection or execution, and is repeated when that has finished.
	adopted, adoptAgain bool
	// dropped is the call of [Scheduler.Drop] that waits for the Run's actor to stop, or nil.
	dropped *drop
	// lostClaim is the append conflict that a caller's Resume got when it tried to claim the Run. The machine keeps the
	// error while it reads the Run again. It reports the error to the caller only if another process owns the Run.
	lostClaim error
}

// become changes a Run's phase, and takes or frees its slot accordingly. Unless the Run is forgotten, it also gets a new
// attempt number, so that the result of an earlier inspection is ignored.
//
// If transitions does not allow the change, become still makes it, and reports it with an effect.
func (m *machine) become(r *entry, next phase) {
	if !slices.Contains(transitions[r.phase], next) {
		m.emit(illegalTransition{fmt.Errorf("run %s moved from phase %s to %s", r.id, r.phase, next)})
	}
	switch {
	case next.hasSlot() && !r.phase.hasSlot():
		m.count(r.tenant, 1)
	case r.phase.hasSlot() && !next.hasSlot():
		m.freeSlot(r)
	}
	r.phase = next
	if next == forgotten {
		delete(m.runs, r.id)
		delete(m.parked, r.id)
		return
	}
	m.attempts++
	r.attempt = m.attempts
	if next == executing {
		delete(m.parked, r.id)
	} else {
		m.parked[r.id] = r
	}
}
