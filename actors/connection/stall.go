package connection

import (
	"errors"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// stallMemory is how long a server still counts as stalled after a slow request has failed. It may have recovered since,
// so a later Run gives it the usual time again.
const stallMemory = time.Minute

// stall detects a server that hangs while connecting or listing its tools. Each message of a chat is a new Run, which
// cannot know that the previous one has waited for an optional server in vain. The connection serves them all, so it
// times one tool list request at a time, and notifies later Runs. It resets the stall whenever it gets a list.
type stall struct {
	// timed is the request that is being timed, and since is when it arrived. since is zero if there is none.
	timed supervise.Asked
	since time.Time
	// until is the end of stallMemory, and lasted is how long the request that started it has taken.
	until  time.Time
	lasted time.Duration
}

// onRequest registers a tool list request, and reports whether the server has stalled for at least wait, which is how long
// the request's sender would wait for it.
func (s *stall) onRequest(asked supervise.Asked, wait time.Duration, now time.Time) bool {
	if s.since.IsZero() {
		s.timed = asked
		s.since = now
	}
	stalledRecently := now.Before(s.until) && s.lasted >= wait
	return now.Sub(s.since) >= wait || stalledRecently
}

// onFailed registers the failure of a request. Time that it spent waiting for a login or for this process does not count
// against the server.
func (s *stall) onFailed(asked supervise.Asked, why error, now time.Time) {
	if s.since.IsZero() || asked != s.timed {
		return
	}
	kind := failure.KindOf(why)
	waitedForUs := errors.Is(why, messages.ErrOwnFault) || kind == failure.KindBusy || kind == failure.KindAuthorizationRequired
	if !waitedForUs && now.Sub(s.since) >= toolcall.OptionalServerWait {
		s.until = now.Add(stallMemory)
		s.lasted = now.Sub(s.since)
	}
	s.since = time.Time{}
}
