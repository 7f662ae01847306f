package scheduler

import (
	"cmp"
	"slices"
	"time"
)

// maxRecovery is how long a Run counts as recovering if it neither makes progress nor stops. It limits how long that
// Run can delay other takeovers; see [probation].
const maxRecovery = time.Minute

// suspectTakeovers is the number of takeovers without progress after which a Run is a suspect, so that only its last
// takeover is on [probation]. Two crashes in a row are common during a deployment, and many Runs would reach their
// deadline if they then had to recover one at a time.
const suspectTakeovers = maxTakeovers - 1

// probation protects healthy Runs from one that crashes its process. Such a crash also interrupts the other Runs there,
// and if they were all recovered together each time, they would all reach [maxTakeovers] and fail.
//
// A Run is recovering from its takeover until it makes progress or stops. It becomes a suspect once three of its owners
// have died without it making progress in between. A suspect recovers on probation, which means that the process
// recovers no other Run at the same time.
//
// Runs that are not suspects must wait for the probation too, because one of them may be the culprit. A healthy Run
// becomes a suspect before the culprit does if an earlier, unrelated crash has also interrupted it. The waiting Runs recover
// together when the probation ends, and the next suspect follows them.
type probation struct {
	// onProbation is the suspect Run that is being recovered, or nil.
	onProbation *entry
	// othersFirstUntil is when the next suspect stops waiting for Runs that are not suspects. During a long deployment,
	// one of those may always be recovering.
	othersFirstUntil time.Time
	// suspectTurns holds, for each tenant, the value of machine.attempts when one of its suspects last started
	// recovery. The tenant with the lowest value goes next. The map is nil only if no suspect waits or is on probation.
	suspectTurns map[string]uint64
}

// recovery is one Run's part in [probation].
type recovery struct {
	queuedAs queueRole
	// recoveringUntil is set from the Run's takeover until it makes progress or stops. After that time, the Run no longer
	// delays other takeovers.
	recoveringUntil time.Time
}

// queueRole is the reason why [probation] delays a Run's takeover.
type queueRole int

const (
	notQueued queueRole = iota
	// suspect means that the Run waits for its own turn on probation.
	suspect
	// bystander means that the Run is not a suspect, and waits for another Run's probation to end.
	bystander
)

// takeOver starts to recover a Run whose owner has died, or parks it if [probation] does not allow that yet.
func (m *machine) takeOver(r *entry, s snapshot) {
	isSuspect := s.takeovers >= suspectTakeovers
	if isSuspect && m.suspectTurns == nil {
		m.suspectTurns = map[string]uint64{}
		m.othersFirstUntil = m.now.Add(maxRecovery)
	}
	switch {
	case isSuspect && m.onProbation != r && !m.mayStartProbation():
		m.park(r, m.now.Add(reconcileInterval))
		r.queuedAs = suspect
		return
	case isSuspect:
		m.startProbation(r)
	case m.probationTaken() && !s.cancelled: // a cancelled Run must stop its tasks and sub-agents without delay
		m.park(r, m.now.Add(reconcileInterval))
		r.queuedAs = bystander
		return
	default:
		m.startRecovery(r)
	}
	m.inspect(r, claiming, s.takeover)
}

func (m *machine) startRecovery(r *entry) { r.recoveringUntil = m.now.Add(maxRecovery) }

func (m *machine) isRecovering(r *entry) bool { return m.now.Before(r.recoveringUntil) }

func (m *machine) probationTaken() bool { return m.onProbation != nil && m.isRecovering(m.onProbation) }

func (m *machine) mayStartProbation() bool {
	if m.probationTaken() {
		return false
	}
	for _, r := range m.runs {
		if m.isRecovering(r) || r.queuedAs == bystander {
			return !m.now.Before(m.othersFirstUntil)
		}
	}
	return true
}

func (m *machine) startProbation(r *entry) {
	m.startRecovery(r)
	m.onProbation = r
	m.othersFirstUntil = r.recoveringUntil.Add(maxRecovery)
	m.suspectTurns[r.tenant] = m.attempts
}

func (m *machine) endRecovery(r *entry) {
	if r == nil {
		return
	}
	r.recoveringUntil = time.Time{}
	if m.onProbation == r {
		m.onProbation = nil
		m.othersFirstUntil = m.now.Add(maxRecovery)
		m.pollSoon()
	}
}

// continueRecovery inspects the Runs whose turn has come, unless a Run is on [probation].
func (m *machine) continueRecovery() {
	if m.suspectTurns == nil || m.probationTaken() || !m.mayClaim() {
		return
	}
	m.recoverOthers()
	m.nextSuspect()
}

// recoverOthers starts to recover the Runs that have waited behind a suspect. Those that find no free slot are claimed
// later, like any other Run.
func (m *machine) recoverOthers() {
	var others []*entry
	for _, r := range m.parked {
		if r.queuedAs == bystander && r.phase == waiting {
			others = append(others, r)
		}
	}
	slices.SortFunc(others, func(a, b *entry) int { return cmp.Compare(a.attempt, b.attempt) })
	for _, r := range others {
		r.queuedAs = notQueued
		if m.hasCapacity(r.tenant) {
			m.startRecovery(r)
			m.startClaim(r)
		}
	}
}

// nextSuspect puts the next waiting suspect Run on [probation] and inspects it, unless other Runs must recover first or
// there is no free slot. Tenants take turns.
func (m *machine) nextSuspect() {
	var next *entry
	waiters := false
	for _, r := range m.parked {
		if r.queuedAs != suspect {
			continue
		}
		waiters = true
		if r.phase != waiting || !m.hasCapacity(r.tenant) {
			continue
		}
		if next == nil || cmp.Or(cmp.Compare(m.suspectTurns[r.tenant], m.suspectTurns[next.tenant]), cmp.Compare(r.attempt, next.attempt)) < 0 {
			next = r
		}
	}
	if !waiters {
		m.suspectTurns = nil
	}
	if next != nil && m.mayStartProbation() {
		next.queuedAs = notQueued
		m.startProbation(next)
		m.startClaim(next)
	}
}
