package catalog

import "time"

// onSweep refreshes the list before it expires, if the list is in use. If the list is unused and still far
// from expiry, onSweep schedules another check shortly before expiry.
func (m *machine) onSweep(number uint64, now time.Time) []effect {
	switch {
	case m.state != Fresh || number != m.fetches:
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

// scheduleSweep schedules the next background refresh (sweep). A list that was not fetched by a sweep may have
// arrived together with many others, so its sweep runs at a random time in the last 80% of its TTL.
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
