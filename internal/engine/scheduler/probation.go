package scheduler

import (
	"cmp"
	"time"
)

// maxProbation is how long a Run on [probation] can delay the recovery of other suspect Runs, if it neither makes
// progress nor stops.
const maxProbation = time.Minute

// suspectTakeovers is the number of takeovers without progress after which a Run is a suspect, so that only its last
// takeover is on [probation]. Two crashes in a row are common during a deployment, and many Runs would reach their
// deadline if they then had to recover one at a time.
const suspectTakeovers = maxTakeovers - 1

// probation protects healthy Runs from one that crashes its process. Such a crash also interrupts the other Runs there,
// and if they were all recovered together each time, they would all reach [maxTakeovers] and fail.
//
// So a Run becomes a suspect once three of its owners have died without it making progress in between, and a process
// recovers only one suspect at a time. That Run is on probation until it makes progress or stops.
type probation struct {
	// onProbation is the suspect Run that is being recovered, or nil. It blocks the other suspects until
	// probationUntil.
	onProbation    *entry
	probationUntil time.Time
	// suspectTurns holds, for each tenant, the value of machine.attempts when one of its suspects last started
	// recovery. The tenant with the lowest value goes next.
	suspectTurns map[string]uint64
}

// startProbation puts r on [probation], so that it can be recovered. It returns false, and does nothing, if another Run
// has been on probation for less than maxProbation.
func (m *machine) startProbation(r *entry) bool {
	if m.onProbation != r && m.probationTaken() {
		return false
	}
	if m.suspectTurns == nil {
		m.suspectTurns = map[string]uint64{}
	}
	m.onProbation = r
	m.probationUntil = m.now.Add(maxProbation)
	m.suspectTurns[r.tenant] = m.attempts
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

// nextSuspect puts the next waiting suspect Run on [probation] and inspects it, unless another Run is on probation or
// there is no free slot. Tenants take turns.
func (m *machine) nextSuspect() {
	if m.suspectTurns == nil || m.probationTaken() || !m.mayClaim() {
		return
	}
	var next *entry
	waiters := false
	for _, r := range m.parked {
		waiters = waiters || r.suspect
		if !r.suspect || r.phase != waiting || !m.hasCapacity(r.tenant) {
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
