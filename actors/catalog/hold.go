package catalog

import (
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

// onRequestAfterCall handles a request whose sender got the result of a call at resultAt. That call may have changed the
// list, and list_changed may still be in flight. So the request is held until the notification arrives, or for
// [toolcall.SettleTime] after the result. resultAt is zero if there was no such call.
func (m *machine) onRequestAfterCall(asked supervise.Asked, fresh bool, resultAt, now time.Time) []effect {
	m.expire(now)
	wait := resultAt.Add(toolcall.SettleTime).Sub(now)
	mayBeAnnounced := wait > 0 && !m.refused
	if !mayBeAnnounced || fresh || !m.servesListFromBefore(resultAt) || len(m.held) >= maxWaiting {
		return m.onRequest(asked, fresh, now)
	}
	m.held[asked] = true
	return []effect{releaseAfter{asked, wait}}
}

// servesListFromBefore reports whether a request would now get a list whose fetch may have started before the given time.
func (m *machine) servesListFromBefore(at time.Time) bool {
	switch m.state {
	case stateFresh, stateRefreshing:
		return !m.listedAt.After(at)
	case stateFetching:
		return !m.changed && !m.startedAt.After(at)
	default:
		return false
	}
}

// release handles a request like one that has just arrived, if it is still held.
func (m *machine) release(asked supervise.Asked, now time.Time) []effect {
	if !m.held[asked] {
		return nil
	}
	delete(m.held, asked)
	return m.onRequest(asked, false, now)
}

// releaseAll releases every held request. The cached list must be stale, so that they wait for a new one.
func (m *machine) releaseAll(now time.Time) []effect {
	var effects []effect
	for asked := range m.held {
		effects = append(effects, m.release(asked, now)...)
	}
	return effects
}

// finishHeld responds to the held requests when the session has closed, so that no notification can arrive. Without the
// hold they would already have the cached list, so they get it now. If that list may no longer be served, they fail with why.
func (m *machine) finishHeld(why error, now time.Time) []effect {
	m.expire(now)
	isServed := m.state == stateFresh || m.state == stateRefreshing
	var effects []effect
	for asked := range m.held {
		if isServed {
			effects = append(effects, respondSnapshot{asked, m.snapshot})
		} else {
			effects = append(effects, respondFailure{asked, why})
		}
	}
	clear(m.held)
	return effects
}
