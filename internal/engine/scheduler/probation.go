package scheduler

import (
	"cmp"
	"time"
)

// maxProbation is how long a suspect that neither makes progress nor stops delays the next one.
const maxProbation = time.Minute

// probation recovers suspects one at a time. A suspect is a Run that has lost a second owner without progress
// in between. If one of them crashes the process, the crash does not count against the others.
type probation struct {
	// onProbation is the suspect that is being recovered until probationUntil, or nil.
	onProbation    *entry
	probationUntil time.Time
	// suspectTurns has, for each tenant, the attempt number at its latest turn.
	suspectTurns map[string]uint64
}

// startProbation reports whether it is r's turn.
func (m *machine) startProbation(r *entry) bool {
	if m.onProbation != r && m.probationTaken() {
		return false
	}
	if m.suspectTurns == nil {
		m.suspectTurns = map[string]uint64{}
	}
	m.onProbation, m.probationUntil, m.suspectTurns[r.tenant] = r, m.now.Add(maxProbation), m.attempts
	return true
}

func (m *machine) probationTaken() bool {
	return m.onProbation != nil && m.now.Before(m.probationUntil)
}

func (m *machine) endProbation(r *entry) {
	if r != nil && m.onProbation == r {
		m.onProbation = nil
		m.pollSoon()
	}
}

// nextSuspect inspects the next waiting suspect, if it may start. Tenants take turns.
func (m *machine) nextSuspect() {
	if m.suspectTurns == nil || m.probationTaken() || !m.mayClaim() {
		return
	}
	var next *entry
	waiters := false
	for _, r := range m.parked {
		if waiters = waiters || r.suspect; !r.suspect || r.phase != waiting || !m.hasCapacity(r.tenant) {
			continue
		}
		if next == nil || cmp.Or(cmp.Compare(m.suspectTurns[r.tenant], m.suspectTurns[next.tenant]), cmp.Compare(r.attempt, next.attempt)) < 0 {
			next = r
		}
	}
	if !waiters {
		m.suspectTurns = nil
	}
	if next != nil {
		next.suspect = false
		m.takeSlot(next)
		m.startProbation(next)
		m.inspect(next)
	}
}
