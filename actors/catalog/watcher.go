package catalog

import "time"

// minStableStream is how long the change stream must stay open to reset its backoff. It is less than a minute,
// after which many proxies close a silent stream.
const minStableStream = 30 * time.Second

// watcher is the state of the change stream, which is the subscription to the server's list_changed notifications.
type watcher struct {
	// opened is when the stream opened, or zero if it is not open.
	opened time.Time
	// breaks counts the times the stream ended since it was last stable.
	breaks int
	// refused is true if the server seems to offer no stream, so no attempt to open one is in flight or scheduled.
	refused bool
	// hasOpened is true if the stream has opened in this session, and has not needed a login since.
	hasOpened bool
}

// onWatchOpened handles the opening of the change stream. The server could not send list_changed while the stream was
// closed, so the list is fetched again.
//
// A proxy may close an idle stream every minute, which would cause a fetch every minute for a list that no Run uses.
// After a reconnect, such a list is therefore only marked stale, and the next request fetches it.
func (m *machine) onWatchOpened(epoch uint64, now time.Time) []effect {
	if epoch != m.epoch || m.state == stateDetached {
		return nil
	}
	m.opened = now
	m.hasOpened = true
	if m.breaks > 0 && !m.usedSinceFetch && !m.inFlight() {
		if m.state == stateFresh {
			m.state = stateStale
		}
		return nil
	}
	return m.onPossibleChange(now)
}

// onWatchNeedsLogin handles a change stream that cannot reopen until the user logs in. Only a caller's fetch may prompt
// them, so while the cached list is served, the stream stays closed and every change is missed. The list is therefore
// marked stale.
//
// A server may list its tools without a login and demand one only for the stream. Its list stays cached, because this
// happens only once for each time that the stream has opened.
func (m *machine) onWatchNeedsLogin(epoch uint64) {
	if epoch != m.epoch || !m.hasOpened {
		return
	}
	m.hasOpened = false
	switch m.state {
	case stateFresh:
		m.state = stateStale
	case stateRefreshing:
		m.state = stateFetching
	}
}

// onWatchEnded reopens the change stream after a backoff, which grows each time that the stream ends within
// minStableStream. If again is false, the server offers no stream, and the catalog makes no further attempt in this
// session.
func (m *machine) onWatchEnded(epoch uint64, again bool, now time.Time) []effect {
	if epoch != m.epoch || m.state == stateDetached {
		return nil
	}
	if !m.opened.IsZero() && now.Sub(m.opened) >= minStableStream {
		m.breaks = 0
	}
	m.opened = time.Time{}
	if !again {
		m.refused = true
		return nil
	}
	return m.reopenWatch()
}

// onSessionReplaced handles a session that the server has lost, and that was replaced without a new epoch. A server
// responds to the request for a stream with 404 both if it offers none and if it has lost the session. So if the stream
// was refused in the old session, the new one gets an attempt of its own.
func (m *machine) onSessionReplaced() []effect {
	if !m.refused || m.state == stateDetached {
		return nil
	}
	m.refused = false
	return m.reopenWatch()
}

func (m *machine) reopenWatch() []effect {
	m.breaks++
	return []effect{openWatch{epoch: m.epoch, breaks: m.breaks}}
}
