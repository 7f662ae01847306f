package tokenrefresh

import (
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// effect is an action that the machine asks the actor to perform.
type effect interface{ isEffect() }

type (
	startFlight struct{ flight flight }
	// retryAfter schedules onFlightDue after a backoff, which lasts at least as long as the issuer has requested.
	retryAfter struct {
		number    uint64
		failures  int
		requested time.Duration
	}
	// backOff schedules onBackoffEnded in the same way.
	backOff struct {
		number    uint64
		failures  int
		requested time.Duration
	}
	// refreshAt schedules onRefreshDue for a random time between at and at+spread.
	refreshAt struct {
		version uint64
		at      time.Time
		spread  time.Duration
	}
	respondReady struct {
		asked   supervise.Asked
		version uint64
	}
	respondFailure struct {
		asked supervise.Asked
		why   error
	}
	// reportFailure passes an error to Deps.OnFailure.
	reportFailure struct{ why error }
)

func (startFlight) isEffect()    {}
func (retryAfter) isEffect()     {}
func (backOff) isEffect()        {}
func (refreshAt) isEffect()      {}
func (respondReady) isEffect()   {}
func (respondFailure) isEffect() {}
func (reportFailure) isEffect()  {}

// wait returns the jittered time from now until the refresh. random(n) must return a number in [0, n).
func (r refreshAt) wait(now time.Time, random func(below int64) int64) time.Duration {
	return max(r.at.Sub(now), 0) + time.Duration(random(max(int64(r.spread), 1)))
}
