package pool

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// minIdle is the minimum time between the last message to a connection and its eviction. Without it, a Run could
	// lose its connection in the short gap between listing the tools and calling one.
	minIdle = 100 * time.Millisecond
	// minPrivateIdle replaces minIdle for a connection that holds a Run's private session or task, which an eviction
	// would lose. Such a connection is idle whenever the Run waits for its model, so the time is much longer.
	minPrivateIdle = 30 * time.Second
	// yieldAfter is how long a tenant waits for some connection to become unused before the pool starts to drain a busy
	// connection of another tenant; see [machine.rebalance].
	yieldAfter = time.Second
)

func (m *machine) hasFreeSlot(tenant string) bool {
	return m.total < m.max && m.running[tenant] < m.maxPerTenant
}

// firstInLine returns the tenant's oldest waiter whose key has no connection, or nil.
func (m *machine) firstInLine(tenant string) *waiter {
	for _, w := range m.waitersByTenant[tenant] {
		if m.entries[w.key] == nil {
			return w
		}
	}
	return nil
}

// heads returns, for each tenant, its oldest waiter that has no connection. The result is sorted in the order in which
// the tenants get free slots; see [machine.compareWaiters].
func (m *machine) heads() (heads []*waiter) {
	for tenant := range m.waitersByTenant {
		if w := m.firstInLine(tenant); w != nil {
			heads = append(heads, w)
		}
	}
	slices.SortFunc(heads, m.compareWaiters)
	return heads
}

// compareWaiters orders waiters by who gets a free slot first: the waiter whose tenant has fewer connections, or, if
// they have equally many, the one that has waited longer.
func (m *machine) compareWaiters(a, b *waiter) int {
	return cmp.Or(cmp.Compare(m.running[tenantOf(a.key)], m.running[tenantOf(b.key)]), a.since.Compare(b.since))
}

// dispatch creates connections for the waiters, for as long as slots are free or connections can be evicted.
func (m *machine) dispatch(now time.Time) (effects []effect) {
	var unused []*entry
	listed := false
	for heads := m.heads(); len(heads) > 0; {
		w := heads[0]
		tenant := tenantOf(w.key)
		heads = heads[1:]
		if !m.hasFreeSlot(tenant) {
			if !listed {
				unused = m.evictable(now)
				listed = true
			}
			victim := m.victimFor(tenant, unused)
			if victim == nil {
				continue
			}
			effects = append(effects, m.stopUnused(victim)...)
		}
		effects = append(effects, m.create(w, now)...)
		if next := m.firstInLine(tenant); next != nil {
			at, _ := slices.BinarySearchFunc(heads, next, m.compareWaiters)
			heads = slices.Insert(heads, at, next)
		}
	}
	return effects
}

// evictable returns the connections that can be stopped without failing a request.
func (m *machine) evictable(now time.Time) (found []*entry) {
	for _, connection := range m.entries {
		idle := minIdle
		switch {
		case connection.status.GetOwnSession() && !m.yielding[connection]:
			idle = minPrivateIdle
		case connection.uncounted:
			idle = statusLag
		}
		if connection.unused(idle, now) {
			found = append(found, connection)
		}
	}
	return found
}

// victimFor chooses which of the unused connections to evict so that tenant can open a new one, or returns nil. A
// tenant that already has maxPerTenant connections may evict only a connection of its own.
func (m *machine) victimFor(tenant string, unused []*entry) (best *entry) {
	atQuota := m.running[tenant] >= m.maxPerTenant
	for _, connection := range unused {
		mayEvict := !atQuota || tenantOf(connection.key) == tenant
		if connection.state != stateRunning || !mayEvict {
			continue
		}
		if best == nil || connection.evictsBefore(best, tenant) {
			best = connection
		}
	}
	return best
}

// evictsBefore reports whether e should be evicted before other to serve tenant. Entries with a Run's private session
// go last, because that session cannot be recreated. Otherwise the tenant's own entries go first. The remaining ties go
// to the least recently used.
func (e *entry) evictsBefore(other *entry, tenant string) bool {
	otherIsPrivate := other.status.GetOwnSession()
	if e.status.GetOwnSession() != otherIsPrivate {
		return otherIsPrivate
	}
	isOwn := tenantOf(e.key) == tenant
	otherIsOwn := tenantOf(other.key) == tenant
	if isOwn != otherIsOwn {
		return isOwn
	}
	return e.lastUsed.Before(other.lastUsed)
}

// maxYielding limits how many busy connections the pool drains at the same time to free their slots for other tenants.
// It thus limits the work of one call of [machine.rebalance].
const maxYielding = 16

// rebalance shares a full pool fairly. Only unused connections are evicted, so a tenant could otherwise keep its slots
// forever by keeping each connection busy.
//
// For each tenant that has waited for yieldAfter and is below its quota, rebalance picks one connection to yield; see
// [machine.toYield]. New requests for that connection are queued, so it becomes unused when its calls finish, and can
// then be evicted. The choice is made afresh each time: a connection that is no longer picked gets its queued requests,
// or is stopped if the policy now forbids it.
func (m *machine) rebalance(now time.Time) (effects []effect) {
	previous := m.yielding
	counts := maps.Clone(m.running)
	m.yielding = map[*entry]bool{}
	for _, w := range m.heads() {
		tenant := tenantOf(w.key)
		if now.Sub(w.since) < yieldAfter || counts[tenant] >= m.maxPerTenant {
			continue
		}
		connection := m.toYield(counts[tenant], counts, previous)
		if connection == nil || len(m.yielding) == maxYielding {
			break
		}
		m.yielding[connection] = true
		counts[tenantOf(connection.key)]--
	}
	for connection := range previous {
		if !m.yielding[connection] && !connection.forbidden {
			effects = append(effects, m.flush(connection, now)...)
		} else if !m.yielding[connection] && m.waiters[connection.key] != nil {
			effects = append(effects, m.becomeStopping(connection)...)
		}
	}
	return effects
}

// toYield chooses the connection that must give up its slot to a waiting tenant, or returns nil. The parameter has is
// the waiting tenant's number of connections, counts maps every tenant to its number of connections, and previous is
// the set of connections that the previous rebalance chose.
//
// The connection's tenant must have at least two more connections than the waiting one. With 3 against 2, for example,
// moving a slot would only reverse the imbalance, and the two would take it from each other forever. As an exception, a
// tenant with no connection at all may take any connection that has no private session.
func (m *machine) toYield(has int, counts map[string]int, previous map[*entry]bool) (best *entry) {
	for _, connection := range m.entries {
		count := counts[tenantOf(connection.key)]
		hasSurplus := count >= has+2
		givesFirstSlot := has <= 0 && !connection.status.GetOwnSession()
		mayYield := hasSurplus || givesFirstSlot
		if connection.state != stateRunning || m.yielding[connection] || !mayYield {
			continue
		}
		// Prefer a connection without a private session, then one of the tenant that has the most, then one that is
		// already yielding. Among the rest, prefer the most recently used: a connection that is busy although its last
		// request was long ago is in a long call, and would take long to drain.
		if best == nil || cmp.Or(
			compareBools(connection.status.GetOwnSession(), best.status.GetOwnSession()),
			cmp.Compare(counts[tenantOf(best.key)], count),
			compareBools(previous[best], previous[connection]),
			best.lastUsed.Compare(connection.lastUsed),
		) < 0 {
			best = connection
		}
	}
	return best
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	default:
		return 1
	}
}
