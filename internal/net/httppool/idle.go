package httppool

import (
	"strconv"
	"strings"
	"time"
)

const (
	// defaultReuse is how long an idle connection may be reused while the server's idle timeout is unknown.
	// Node.js and uvicorn close idle connections after five seconds.
	defaultReuse = 3 * time.Second
	// minMargin is the minimum safety margin between reusing a connection and the server's idle timeout. It
	// allows for a retransmission and scheduling delays.
	minMargin = 500 * time.Millisecond
	// minTimeout is the shortest idle time after which a close counts as a timeout.
	minTimeout = 500 * time.Millisecond
	// closeMemory is how long an observed idle close takes precedence over evidence of a longer timeout. It is
	// needed because the servers behind one address may have different timeouts. It is finite because the
	// close may have been caused by a restart.
	closeMemory = 10 * time.Minute
)

// idleTimeout is an estimate of a server's idle timeout, based on observed connections.
type idleTimeout struct {
	// length is the shortest idle time after which the server closed a connection. If closedAt
	// is zero, it is the longest idle time that a connection survived.
	length   time.Duration
	closedAt time.Time
}

// closed returns the estimate after the server closed an idle connection.
func (t idleTimeout) closed(idle time.Duration, now time.Time) idleTimeout {
	switch {
	case idle < minTimeout:
	case !t.recent(now):
		return idleTimeout{idle, now}
	case idle < t.length+minMargin:
		return idleTimeout{min(idle, t.length), now}
	}
	return t
}

// afterFoundOpen returns the estimate after an idle connection was found open.
func (t idleTimeout) afterFoundOpen(idle time.Duration, now time.Time) idleTimeout {
	if idle > t.length && !t.recent(now) {
		return idleTimeout{length: idle}
	}
	return t
}

func (t idleTimeout) recent(now time.Time) bool { return now.Sub(t.closedAt) < closeMemory }

// reuseLimit returns the idle time up to which a connection is safe to use. hint is the
// announced timeout, or 0. setup is the time that connecting took: at least one round trip.
func (t idleTimeout) reuseLimit(hint, setup time.Duration) time.Duration {
	before := func(timeout time.Duration) time.Duration {
		return max(timeout-max(timeout/8, minMargin)-setup, timeout/2)
	}
	switch observed := !t.closedAt.IsZero(); {
	case observed && (hint == 0 || t.length < hint):
		return before(t.length)
	case hint > 0:
		return before(hint)
	default:
		return max(before(t.length), defaultReuse)
	}
}

// parseHint returns the timeout in a header such as "Keep-Alive: timeout=5, max=100", or 0.
func parseHint(values []string) time.Duration {
	for parameter := range strings.SplitSeq(strings.Join(values, ","), ",") {
		name, value, _ := strings.Cut(parameter, "=")
		if !strings.EqualFold(strings.TrimSpace(name), "timeout") {
			continue
		}
		if seconds, err := strconv.ParseInt(strings.Trim(value, " \t\""), 10, 32); err == nil && seconds >= 0 {
			return max(time.Duration(seconds)*time.Second, 1) // 0 announces less than a second
		}
	}
	return 0
}
