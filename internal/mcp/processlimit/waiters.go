package processlimit

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

const (
	// reserveAfter is how long a Run waits before free slots are reserved for it. They stay unused until it retries.
	reserveAfter = 30 * time.Second
	// drainAfter is how long a Run waits before new Runs stop using the shared processes whose slots it needs.
	drainAfter = 90 * time.Second
	// claimTimeout is how long a rejected tenant counts as waiting. It covers the delay between a Run's early retries.
	claimTimeout = time.Minute
	// maxWaiters limits the waiters of a tenant. Younger Runs still retry, but nothing is reserved for them yet.
	maxWaiters = 128
)

// waiter is a Run that needs several processes, and whose latest booking was rejected.
type waiter struct {
	*demand
	lack shortage
	// since is the time of the first rejection, or when a Run of the tenant with at least as many servers last got slots.
	since time.Time
	// expires is when the Run must have retried. A Run that is cancelled while it waits does not report that.
	expires time.Time
}

// claim is a tenant's rejected request for count of the node's slots.
type claim struct {
	at    time.Time
	count int
}

func (l *Limiter) addWaiter(d *demand, lack shortage, expires time.Time) {
	added := &waiter{demand: d, lack: lack, since: time.Now(), expires: expires}
	waiters := l.waiters[d.tenant]
	if i := slices.IndexFunc(waiters, func(w *waiter) bool { return w.runID == d.runID }); i >= 0 {
		added.since = waiters[i].since
		waiters[i] = added
		return
	}
	position := slices.IndexFunc(waiters, func(w *waiter) bool { return d.isOlderThan(w.demand) })
	if position < 0 {
		position = len(waiters)
	}
	waiters = slices.Insert(waiters, position, added)
	l.waiters[d.tenant] = waiters[:min(len(waiters), maxWaiters)]
}

func (l *Limiter) removeWaiters(tenant string, matches func(*waiter) bool) {
	l.waiters[tenant] = slices.DeleteFunc(l.waiters[tenant], matches)
	if len(l.waiters[tenant]) == 0 {
		delete(l.waiters, tenant)
	}
}

// restartWaits is called when a Run has got new slots. That shows that smaller Runs do not starve the tenant's Runs of this
// size. Without it, a batch of such Runs would always have a reservation, and would keep smaller ones out until it ends.
func (l *Limiter) restartWaits(served *demand) {
	for _, w := range l.waiters[served.tenant] {
		if len(w.wanted) <= len(served.wanted) {
			w.since = time.Now()
		}
	}
}

// isOlderThan orders Runs by their start. A demand without a Run is the youngest.
func (d *demand) isOlderThan(other *demand) bool {
	if d.started.Equal(other.started) {
		return d.runID < other.runID
	}
	return other.runID == "" || d.started.Before(other.started)
}

// canFit reports whether a demand fits beside the pinned slots, so that it only has to wait for work in progress.
func (l *Limiter) canFit(d *demand) bool {
	count := l.unpinned(d)
	return l.pinned.Held(d.tenant)+count <= d.limit && lackingOnNode(&l.pinned, d.tenant, count, l.total) == 0
}

// unpinned returns how many of a demand's processes have no pinned slot.
func (l *Limiter) unpinned(d *demand) (count int) {
	for _, id := range d.wanted {
		if s := l.slots[id]; s == nil || !s.pinned {
			count++
		}
	}
	return count
}

// starvedBy returns the oldest waiters to which a demand must leave slots: under its tenant's limit, and under the node's.
// Either may be nil. It also removes the expired waiters.
func (l *Limiter) starvedBy(d *demand) (inTenant, onNode *waiter) {
	now := time.Now()
	for tenant := range l.waiters {
		l.removeWaiters(tenant, func(w *waiter) bool { return now.After(w.expires) })
		i := slices.IndexFunc(l.waiters[tenant], func(w *waiter) bool {
			return now.Sub(w.since) >= reserveAfter && l.mustYield(d, w)
		})
		if i < 0 {
			continue
		}
		starved := l.waiters[tenant][i]
		if tenant == d.tenant {
			inTenant = starved
		}
		if onNode == nil || starved.isOlderThan(onNode.demand) {
			onNode = starved
		}
	}
	return inTenant, onNode
}

// mustYield reports whether a waiter has precedence over a demand. A tenant's backlog must not keep smaller tenants off the
// node, so a demand does not yield to a tenant whose other Runs are using more slots than its own tenant has.
func (l *Limiter) mustYield(d *demand, w *waiter) bool {
	if d.holdsSlots || len(d.wanted) >= len(w.wanted) || !w.isOlderThan(d) || !l.canFit(w.demand) {
		return false
	}
	if w.tenant == d.tenant {
		return true
	}
	usedByWaiter := l.unpinned(w.demand) - l.missing(w.demand)
	usedByOthers := l.active.Held(w.tenant) - l.pinned.Held(w.tenant) - usedByWaiter
	return w.lack.nodeFull && usedByOthers <= l.held.Held(d.tenant)
}

// reservedOnNode returns how many of the node's slots a demand must leave free. Those are the slots of the waiter starved,
// which may be nil, and those of each waiting tenant that would still have no more than the demand's tenant. For example,
// if a tenant with three processes stops one while a tenant with none waits, it cannot take that slot back.
func (l *Limiter) reservedOnNode(d *demand, starved *waiter) (count int) {
	if starved != nil {
		count = l.missing(starved.demand)
	}
	for tenant, claimed := range l.claims {
		if time.Since(claimed.at) > claimTimeout {
			delete(l.claims, tenant)
			continue
		}
		isCounted := starved != nil && starved.tenant == tenant
		mayWaitForDemand := d.holdsSlots && claimed.count > 1
		if !isCounted && !mayWaitForDemand && l.held.Held(tenant)+claimed.count <= l.held.Held(d.tenant) {
			count += claimed.count
		}
	}
	return count
}

// drainedFor returns the waiter that needs the slot of one of a new Run's shared processes, or nil. A process that keeps
// getting new Runs never becomes idle, so reserving free slots does not help that waiter. The new Run must wait instead.
func (l *Limiter) drainedFor(d *demand) *waiter {
	inTenant, onNode := l.starvedBy(d)
	for _, w := range []*waiter{inTenant, onNode} {
		if w == nil || time.Since(w.since) < drainAfter {
			continue
		}
		if slices.ContainsFunc(d.wanted, func(id toolcall.ProcessID) bool { return l.needsSlotOf(w, id) }) {
			return w
		}
	}
	return nil
}

// needsSlotOf reports whether a waiter needs the slot of a shared process. It counts first on the private processes, which
// end anyway, and then on the shared ones that were booked longest ago.
func (l *Limiter) needsSlotOf(w *waiter, shared toolcall.ProcessID) bool {
	ownSlots := len(w.wanted) - l.missing(w.demand)
	mayGet := func(id toolcall.ProcessID) bool {
		hasMore := l.active.Held(id.Scope.Tenant) > l.active.Held(w.tenant)-ownSlots
		mayStop := id.Scope.Tenant == w.tenant || (w.lack.nodeFull && hasMore)
		return mayStop && !l.slots[id].pinned && !slices.Contains(w.wanted, id)
	}
	if l.slots[shared] == nil || !mayGet(shared) {
		return false
	}
	earlier := 0
	for id, s := range l.slots {
		if mayGet(id) && (id.IsPrivate() || s.lastBooking < l.slots[shared].lastBooking) {
			earlier++
		}
	}
	return earlier < w.lack.count
}

// keptFrom returns the running processes that the pool must not stop for a demand: its own, and those of its tenant's
// older waiters that can fit. If two waiters each need the other's slot, the older one therefore gets it.
func (l *Limiter) keptFrom(d *demand) map[toolcall.ProcessID]bool {
	wanted := slices.Clone(d.wanted)
	for _, w := range l.waiters[d.tenant] {
		if !d.holdsSlots && w.isOlderThan(d) && l.canFit(w.demand) {
			wanted = append(wanted, w.wanted...)
		}
	}
	kept := map[toolcall.ProcessID]bool{}
	for _, id := range wanted {
		if l.slots[id] != nil {
			kept[id] = true
		}
	}
	return kept
}
