package catalog

import (
	"maps"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// A scheduled Run requests a fresh list only to learn whether the server is up. Many schedules are due at the same time, so
// a fetch for each Run would flood the server. Any recent response is proof enough, even a 429.

// reachedTTL is how long a response shows that the server is up.
const reachedTTL = 5 * time.Second

// onReachRequest handles a request for a list from a server that is up. Unless that is known, the request waits for a fetch
// that starts after it, or for the success of an earlier one.
func (m *machine) onReachRequest(asked supervise.Asked, now time.Time) []effect {
	if now.Sub(m.reachedAt) < reachedTTL {
		return m.onRequest(asked, false, now)
	}
	effects := m.onRequest(asked, true, now)
	delete(m.needFresh, asked) // a malformed list is a response too
	maps.DeleteFunc(m.needReach, func(earlier supervise.Asked, _ bool) bool { return !m.waits(earlier) })
	m.needReach[asked] = true
	return effects
}

// noteReached handles the end of the fetch in flight, whose error is err. If the server has responded, that fetch now serves the
// requests that only wanted to know this. After a 429, they get the cached list if it is still valid.
func (m *machine) noteReached(err error, now time.Time) (effects []effect) {
	isRateLimited := err != nil && messages.FailureOf(err).GetRateLimited()
	if err != nil && !isRateLimited {
		m.reachedAt = time.Time{}
		return nil
	}
	m.reachedAt = now
	m.expire(now)
	for asked := range m.needReach {
		switch _, waits := m.waiting[asked]; {
		case !waits, m.changed:
		case isRateLimited && m.state == stateRefreshing:
			delete(m.waiting, asked)
			effects = append(effects, respondSnapshot{asked, m.snapshot})
		default:
			m.waiting[asked] = m.fetches
		}
	}
	return effects
}
