package backoff

import (
	"errors"
	"math"
	"net/http"
	"strconv"
	"time"
)

// ErrTokenStore is tokenstore.ErrAway, for packages that cannot import tokenstore.
var ErrTokenStore = errors.New("the token store is unavailable")

// Hint is an error that carries retry advice. It is wrapped in the error of an MCP request.
type Hint struct {
	// Rejected means that the server is up and rejected the request, so waiting does not help.
	Rejected bool
	// TokenRejected means that the server is up and rejected a newly issued OAuth token. It may accept a later one, as after
	// a rotation of the issuer's keys, so waiting can help.
	TokenRejected bool
	// LeaseExpired means that the request was not sent because the caller's lease had expired.
	LeaseExpired bool
	// SecretsUnavailable means that the request lacked a secret whose source is down.
	SecretsUnavailable bool
	// Interrupted means that the request met a 5xx status, a reset or a truncated stream. A working server causes those
	// now and then, so the next request may succeed.
	Interrupted bool
	// RateLimited means that the server responded with 429.
	RateLimited bool
	// IssuerUnavailable means that an OAuth token could not be refreshed, because its issuer is down. The issuer has worked
	// before, so the settings are right and waiting can help.
	IssuerUnavailable bool
	// After is the delay that the server requested.
	After time.Duration
}

func (Hint) Error() string { return "the request was not executed" }

// RetryAfter returns the delay that a response requests (RFC 9110 section 10.2.3, or the
// millisecond form that some servers add), or 0.
func RetryAfter(header http.Header, now time.Time) time.Duration {
	if delay, ok := parseCount(header.Get("Retry-After-Ms"), time.Millisecond); ok {
		return delay
	}
	value := header.Get("Retry-After")
	if delay, ok := parseCount(value, time.Second); ok {
		return delay
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(max(at.Sub(now), 0), year)
	}
	return 0
}

const year = 365 * 24 * time.Hour

// parseCount parses a number of units, up to a year.
func parseCount(value string, unit time.Duration) (time.Duration, bool) {
	count, err := strconv.ParseFloat(value, 64)
	if (err != nil && !math.IsInf(count, 1)) || math.IsNaN(count) || count < 0 {
		return 0, false
	}
	return time.Duration(min(count*float64(unit), float64(year))), true
}
