package tokenrefresh

import (
	"errors"
	"time"

	delays "github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/oauth"
)

const (
	// maxPause limits how long an issuer's Retry-After is obeyed, and how long a rejected grant is not tried again.
	maxPause = time.Minute
	// maxAwaitedPause limits how long the callers of one flight wait because of Retry-After. They fail immediately if the
	// issuer requests more.
	maxAwaitedPause = 10 * time.Second
	// firstReloadDelay is the time after which a grant is tried again if one refresh was rejected.
	firstReloadDelay = time.Second
)

// noteRetryAfter starts a pause if a flight's error carries the issuer's Retry-After.
func (m *machine) noteRetryAfter(err error, now time.Time) {
	if temporary, ok := errors.AsType[*oauth.Temporary](err); ok && temporary.RetryAfter > 0 {
		m.notBefore = now.Add(min(temporary.RetryAfter, maxPause))
		m.throttled = err
	}
}

// pause returns how much longer the issuer wants no request, or 0.
func (m *machine) pause(now time.Time) time.Duration { return max(m.notBefore.Sub(now), 0) }

// requestToken starts a flight that sends a request to the token endpoint for a caller. If the issuer has requested a
// pause, the flight starts when that ends. If that would take too long, requestToken fails the request instead.
func (m *machine) requestToken(one waiter, next flight, now time.Time) []effect {
	next.paused = m.pause(now)
	if next.paused > maxAwaitedPause {
		return []effect{respondFailure{one.asked, m.throttled}}
	}
	start := m.beginFlight(&one, next)
	if next.paused > 0 {
		return []effect{retryAfter{number: m.flight.number, requested: next.paused}}
	}
	return start
}

// scheduleReload handles a refresh after which the user must authorize. Only invalid_grant and the like delete the grant.
// It stays stored if a gateway has responded with 403, for example, or the client's secret was wrong. So after a backoff,
// the next request loads the grant and tries it again.
func (m *machine) scheduleReload(now time.Time) {
	m.rejections++
	m.reloadAt = now.Add(delays.Exponential(firstReloadDelay, maxPause, m.rejections))
}
