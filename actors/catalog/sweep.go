package catalog

import "time"

// onSweep is the TTL sweep. If a caller has requested the list since the last sweep, it is fetched in the background,
// so that no Run has to wait for it when its TTL expires. An unused list is left to expire.
//
// The first sweep may come long before the expiry, and the list may still be used after it. In that case onSweep
// schedules a second check in the last tenth of the TTL. number identifies the fetch for which the sweep was
// scheduled.
func (m *machine) onSweep(number uint64, now time.Time) []effect {
	switch {
	case m.state != stateFresh || number != m.fetches:
		return nil
	case m.used:
		m.used = false
		effects := m.becomeFetching(now)
		m.swept = true
		return effects
	case m.early && m.expires.Sub(now) > m.snapshotTTL()/10:
		m.early = false
		return []effect{sweepAfter{number, m.expires.Sub(now), m.snapshotTTL() / 10}}
	default:
		return nil
	}
}

// scheduleSweep schedules the TTL sweep of a list that has just been fetched.
//
// After a start or a list_changed notification, many catalogs fetch at the same time, and their lists would expire
// together. So the sweep of such a list has a random time in the last 80% of its TTL. Lists that a sweep has fetched
// are spread out already, and use the last 10%. With a TTL of 5 minutes, the first sweep comes after 1 to 5 minutes,
// and later ones after 4.5 to 5.
func (m *machine) scheduleSweep(lifetime time.Duration) effect {
	m.early = !m.swept
	if m.early {
		return sweepAfter{m.fetches, lifetime, lifetime - lifetime/5}
	}
	return sweepAfter{m.fetches, lifetime, lifetime / 10}
}

func (m *machine) snapshotTTL() time.Duration {
	return time.Duration(m.snapshot.GetTtlMs()) * time.Millisecond
}
