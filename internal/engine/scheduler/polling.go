package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
)

const (
	// tickInterval is the resolution of the machine's timers.
	tickInterval = 100 * time.Millisecond
	// pollInterval is the time between two listings of unowned Runs.
	pollInterval = 500 * time.Millisecond
	// batchDelay is how long pollSoon waits before it lists the unowned Runs, so that a burst of new Runs or freed
	// slots causes only one listing.
	batchDelay = 10 * time.Millisecond
	// headStart applies in a cluster, where each Run's ID hashes to a preferred node. The other nodes wait this long
	// before they claim the Run. That is enough for the preferred node to poll once, if it has a free slot.
	headStart = pollInterval + 2*tickInterval
	// auditDelay is how long a process whose audit feed fails leaves a due Run that waits for the feed to other processes.
	// Another node needs a poll and this node's headStart to claim it.
	auditDelay = 2 * (pollInterval + headStart)
	// lookahead is how many unowned Runs a poll lists beyond the number of free slots. A Run's headStart begins when a
	// poll first lists it. Listing it early means that this delay has usually elapsed by the time that a slot is free.
	lookahead = 256
	// reconcileInterval is the longest time between two reconciliations. A reconciliation compares the Runs that the
	// store attributes to this process with those that it is executing.
	reconcileInterval = 5 * time.Second
	// withdrawnRounds is how many successful reconciliations look for a Run whose first append returned an error. The
	// database may still commit that append, and the Run must then be aborted.
	withdrawnRounds = 600
)

// backlog indicates whether unowned Runs in the store may be waiting for a slot that has become free. Unless it is
// noBacklog, a new or hinted Run must not take that slot, because it would overtake them. The next poll of the store
// fills the slot instead.
type backlog int

const (
	noBacklog backlog = iota
	// backlogUnlisted means that Runs may be waiting and no poll has looked for them yet. backlogListing means that
	// such a poll is in flight.
	backlogUnlisted
	backlogListing
)

// polling is the state of the two periodic store listings: the poll for unowned Runs, and the reconciliation of this
// process's own Runs. At most one of each is in flight.
type polling struct {
	// servers is the number of active Serve calls.
	servers              int
	pollAt, reconcileAt  time.Time
	listing, reconciling bool
	backlog              backlog
	// tickDue means that an extra tick is scheduled.
	tickDue bool
	// reconciledAttempt is the value of the counter machine.attempts when the latest reconciliation began to query the
	// store for this process's Runs. A Run whose entry.attempt is greater started executing after that. The query may
	// have missed it, so its absence from the result does not mean that another process has taken it over.
	reconciledAttempt uint64
	// firstSeen maps the ID of each unowned Run that hashes to another node to the time at which a poll first listed
	// it. This node does not claim the Run until headStart after that time.
	firstSeen map[string]time.Time
}

// pollSoon requests a listing of unowned Runs after batchDelay, instead of at the next pollInterval.
func (m *machine) pollSoon() {
	m.pollAt = time.Time{}
	if m.durable && !m.tickDue {
		m.tickDue = true
		m.emit(tickAfter{batchDelay})
	}
}

func (m *machine) reconcileSoon() {
	if soon := m.now.Add(pollInterval); soon.Before(m.reconcileAt) {
		m.reconcileAt = soon
	}
}

func (m *machine) onTick(e tick) {
	m.tickDue = false
	m.endDueDelays()
	for _, id := range e.cancelled {
		if r := m.runs[id]; r != nil && r.phase == executing {
			m.emit(forward{run.CancelRequested{RunID: id}})
		} else {
			m.onCancel(id)
			m.reconcileSoon()
		}
	}
	if m.draining {
		m.wake() // only the Runs that continue here are still waiting
		return
	}
	m.continueRecovery()
	m.wake()
	m.poll()
	if !m.reconciling && !m.now.Before(m.reconcileAt) {
		m.reconciling = true
		m.reconciledAttempt = m.attempts
		m.reconcileAt = m.now.Add(min(m.lease, reconcileInterval))
		m.emit(listOwned{})
	}
}

// wake inspects each waiting Run that has a timer (see entry.tracked) and is due to be claimed or checked, starting
// with the longest overdue. It also removes the waiting Runs without a timer that no recent poll has listed.
func (m *machine) wake() {
	var due []*entry
	for _, r := range m.parked {
		switch {
		case r.phase != waiting:
		case r.tracked && (m.claimable(r) || !m.now.Before(r.checkAt)):
			due = append(due, r)
		case !r.tracked && m.now.Sub(r.claimAt) > 2*reconcileInterval: // no longer listed
			m.forget(r, nil)
		}
	}
	slices.SortFunc(due, func(a, b *entry) int { return cmp.Or(a.claimAt.Compare(b.claimAt), cmp.Compare(a.id, b.id)) })
	for _, r := range due {
		switch {
		case m.claimable(r):
			m.startClaim(r)
		case !m.now.Before(r.checkAt):
			m.check(r)
		}
	}
}

func (m *machine) claimable(r *entry) bool {
	return r.phase == waiting && !m.now.Before(r.claimAt) && m.mayClaimRun(r.id) && m.hasCapacity(r.tenant)
}

// poll starts a listing of unowned Runs if one is due and the process could claim any. The listing omits the tenants
// that have no capacity, so that their queued Runs cannot hide those of others.
func (m *machine) poll() {
	if m.servers == 0 || m.listing || m.now.Before(m.pollAt) || !m.mayClaim() || m.slots >= m.maxRuns {
		return
	}
	var full []string
	for tenant := range m.byTenant {
		if !m.hasCapacity(tenant) {
			full = append(full, tenant)
		}
	}
	if m.backlog == backlogUnlisted {
		m.backlog = backlogListing
	}
	m.listing = true
	m.pollAt = m.now.Add(pollInterval)
	m.emit(listOrphans{limit: m.maxRuns - m.slots + len(m.parked) + lookahead, except: full})
}

// onOrphans inspects each listed Run for which there is a free slot, in order to claim it.
func (m *machine) onOrphans(e orphansListed) {
	m.listing = false
	if e.err != nil || m.servers == 0 || !m.mayClaim() {
		return
	}
	if m.backlog == backlogListing {
		m.backlog = noBacklog
	}
	if m.pollAt.IsZero() {
		m.pollSoon() // requested while this listing was in flight
	}
	previous := m.firstSeen
	m.firstSeen = map[string]time.Time{}
	for _, orphan := range e.runs {
		id := orphan.RunID
		if !m.preferred(id) {
			m.firstSeen[id] = cmp.Or(previous[id], m.now)
			if until := m.firstSeen[id].Add(headStart); m.now.Before(until) {
				if until.Before(m.pollAt) {
					m.pollAt = until
				}
				continue
			}
		}
		if m.starting[id] > 0 || !m.hasCapacity(orphan.Tenant) {
			continue
		}
		if r := m.entry(orphan); m.claimable(r) {
			r.cancel = r.cancel || m.withdrawn[id] > 0
			m.startClaim(r)
		}
	}
}

// onOwned compares the Runs that the store attributes to this process with those that execute here. A Run that is owned
// but not executing becomes tracked, so the next tick inspects it. A Run that executes but is not owned may have been
// taken over, so its actor is asked to read the journal.
func (m *machine) onOwned(e ownedListed) {
	m.reconciling = false
	if e.err != nil || m.draining {
		m.reconcileSoon()
		return
	}
	owned := make(map[string]bool, len(e.runs))
	for _, ownedRun := range e.runs {
		owned[ownedRun.RunID] = true
		if m.starting[ownedRun.RunID] > 0 {
			continue
		}
		if r := m.entry(ownedRun); r.phase == waiting && !m.now.Before(r.claimAt) {
			r.tracked = true
			r.cancel = r.cancel || m.withdrawn[r.id] > 0
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.runs)) {
		if r := m.runs[id]; r.phase == executing && r.attempt <= m.reconciledAttempt && !owned[id] {
			// This makes the actor read the journal, and stop if it finds another owner.
			m.emit(forward{run.CancelRequested{RunID: id}})
		}
	}
	for id := range m.withdrawn {
		m.withdrawn[id]--
		if m.withdrawn[id] == 0 {
			delete(m.withdrawn, id)
		}
	}
}
