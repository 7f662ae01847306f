package run

import (
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// maxPasses limits the loop that follows an event. Each turn needs an append, which ends the loop, so a correct machine
// needs only a few passes.
const maxPasses = 100

var errEndlessStep = failure.New(failure.KindInternal, "the run could not choose its next step; this is a bug in the runtime", nil)

// startEvent must be called before the handler of each event, with the time at which the event arrived.
func (m *machine) startEvent(at time.Time) { m.eventAt = at }

// step must be called after the handler of each event. A handler only changes state, queues entries and continues its own
// call or listing. step then chooses what the Run does next, starts at most one append, and returns the effects of all that.
func (m *machine) step() []effect {
	if m.journal.loaded {
		m.loop(m.pass)
	}
	m.journal.readIfNotified()
	effects := m.effects
	m.effects = nil
	return effects
}

func (m *machine) emit(effects ...effect) { m.effects = append(m.effects, effects...) }

// loop calls pass until it returns false. If a bug keeps it from doing so, the actor would never receive another message,
// not even its deadline. So the Run fails after maxPasses, and its actor stops if it cannot record that either.
func (m *machine) loop(pass func() (again bool)) {
	if m.converges(pass) {
		return
	}
	m.illegal = errEndlessStep
	m.endWith(m.lastRecord(journal.StateFailed, errEndlessStep))
	if !m.converges(pass) {
		m.giveUp(errEndlessStep)
	}
}

func (m *machine) converges(pass func() (again bool)) bool {
	for range maxPasses {
		if !pass() || m.hasStopped() {
			return true
		}
	}
	return false
}

// pass starts the work that is possible now. It reports whether that has changed the Run's state, so that more may be.
func (m *machine) pass() (again bool) {
	before := m.state
	m.proceed()
	m.files.next()
	return m.journal.flush() || m.state != before
}
