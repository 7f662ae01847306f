package tokenrefresh

import "time"

// maxOutageFailures limits the count of failures that determines the backoff after a transient error, if processes share the
// grant. Calls fail immediately during a backoff, even if the issuer has recovered or another process has stored a token.
// With this limit, that lasts at most 12.8 s.
const maxOutageFailures = 7

// backoffState is the delay after a failed token operation.
type backoffState struct {
	// failures determines the length of the next backoff. It counts the token operations that have failed in a row,
	// including those whose token the server rejected immediately.
	failures int
	// number identifies the running backoff, or is 0. The timer of any other is ignored.
	number uint64
	// isShared is true if another process has taken over the grant since the last successful token operation.
	isShared bool
	// hasFailedCallers is true if a token operation has led to a backoff since the last successful one.
	hasFailedCallers bool
}

// becomeBackingOff makes requests fail immediately with the given error until a backoff ends.
func (m *machine) becomeBackingOff(why error, now time.Time) []effect {
	m.become(stateBackingOff)
	m.why = why
	m.backoff.failures++
	m.backoff.hasFailedCallers = true
	m.flights++
	return []effect{m.startBackoff(now)}
}

// startBackoff returns the effect that starts a backoff, which replaces any earlier one.
func (m *machine) startBackoff(now time.Time) effect {
	m.backoff.number = m.flights
	return backOff{m.backoff.number, m.backoff.failures, m.pause.remaining(now)}
}

// onBackoffEnded handles the timer at the end of a backoff, unless a newer flight or backoff has replaced that one. If
// requests were failing immediately, they may now start a flight again. If a refresh failed while the token was still
// valid, onBackoffEnded retries that refresh.
func (m *machine) onBackoffEnded(number uint64, now time.Time) []effect {
	switch {
	case m.flight != nil || number != m.backoff.number:
		return nil
	case m.state == stateBackingOff && m.token.Version != 0:
		m.become(stateValid)
	case m.state == stateBackingOff:
		m.become(stateNone)
	case m.state == stateValid:
		return m.onRefreshDue(m.token.Version, now)
	}
	return nil
}
