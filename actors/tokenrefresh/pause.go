package tokenrefresh

import (
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
)

const (
	// maxPause limits how long an issuer's Retry-After is obeyed, and how long a rejected grant is not tried again.
	maxPause = time.Minute
	// maxAwaitedPause limits how long the callers of one flight wait because of Retry-After. They fail immediately if the
	// issuer requests more.
	maxAwaitedPause = 10 * time.Second
)

// issuerPause is the time without requests that the issuer has demanded with Retry-After.
type issuerPause struct {
	until time.Time
	// why is the error that carried the demand.
	why error
}

// noteRetryAfter starts a pause if a flight's error carries the issuer's Retry-After.
func (p *issuerPause) noteRetryAfter(err error, now time.Time) {
	if temporary, ok := errors.AsType[*oauth.Temporary](err); ok && temporary.RetryAfter > 0 {
		p.until = now.Add(min(temporary.RetryAfter, maxPause))
		p.why = err
	}
}

// remaining returns how much longer the issuer wants no request, or 0.
func (p *issuerPause) remaining(now time.Time) time.Duration { return max(p.until.Sub(now), 0) }

// requestToken starts a flight that sends a request to the token endpoint for a caller. If the issuer has requested a
// pause, the flight starts when that ends. If that would take too long, requestToken fails the request instead.
func (m *machine) requestToken(waiter waiter, next flight, now time.Time) []effect {
	next.paused = m.pause.remaining(now)
	if next.paused > maxAwaitedPause {
		return []effect{respondFailure{waiter.asked, m.pause.why}}
	}
	start := m.beginFlight(&waiter, next)
	if next.paused > 0 {
		return []effect{retryAfter{number: m.flight.number, requested: next.paused}}
	}
	return start
}
