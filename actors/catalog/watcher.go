package catalog

import "time"

// minStableStream is how long the change stream must stay open to reset its backoff. It is less than a minute,
// after which many proxies close a silent stream.
const minStableStream = 30 * time.Second

// watcher is the state of the change stream.
type watcher struct {
	// opened is when the stream opened, or zero if it is not open.
	opened time.Time
	// breaks counts the times the stream ended since it was last stable.
	breaks int
}

// onWatchOpened refetches the list, because changes were not announced while the stream was closed. After a
// reconnect, an unused list is only marked stale.
func (m *machine) onWatchOpened(epoch uint64, now time.Time) []effect {
	if epoch != m.epoch || m.state == Detached {
		return nil
	}
	m.opened = now
	if m.breaks > 0 && !m.usedSinceFetch && !m.inFlight() {
		if m.state == Fresh {
			m.state = Stale
		}
		return nil
	}
	return m.onPossibleChange(now)
}

// onWatchEnded reopens the stream, unless the server offers none.
func (m *machine) onWatchEnded(epoch uint64, again bool, now time.Time) []effect {
	if epoch != m.epoch || m.state == Detached || !again {
		return nil
	}
	if !m.opened.IsZero() && now.Sub(m.opened) >= minStableStream {
		m.breaks = 0
	}
	m.opened = time.Time{}
	m.breaks++
	return []effect{openWatch{epoch: epoch, breaks: m.breaks}}
}
