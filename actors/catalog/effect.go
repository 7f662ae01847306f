package catalog

import (
	"time"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/messages"
)

// effect is an action that the machine asks the actor to perform.
type effect interface{ isEffect() }

type (
	respondSnapshot struct {
		asked    supervision.Asked
		snapshot *messages.Snapshot
	}
	respondFailure struct {
		asked supervision.Asked
		why   error
	}
	// fetch starts a fetch. etag identifies the cached list, and wanted is true if a caller is waiting.
	fetch struct {
		number uint64
		etag   string
		wanted bool
	}
	// abandon cancels the fetch in flight.
	abandon struct{}
	// fetchAfter schedules onDue after wait plus jitter.
	fetchAfter   struct{ wait time.Duration }
	publish      struct{ snapshot *messages.Snapshot }
	reportFailed struct{ why error }
	// sweepAfter schedules onSweep for a random time before the list expires. The spread field is the maximum
	// time before expiry.
	sweepAfter struct {
		number            uint64
		remaining, spread time.Duration
	}
	// openWatch opens the change stream, after a backoff if it has failed before.
	openWatch struct {
		epoch  uint64
		breaks int
	}
	closeWatch struct{}
)

func (respondSnapshot) isEffect() {}
func (respondFailure) isEffect()  {}
func (fetch) isEffect()           {}
func (abandon) isEffect()         {}
func (fetchAfter) isEffect()      {}
func (publish) isEffect()         {}
func (reportFailed) isEffect()    {}
func (sweepAfter) isEffect()      {}
func (openWatch) isEffect()       {}
func (closeWatch) isEffect()      {}

// delay returns the jittered time until the sweep. random(n) must return a number in [0, n).
func (s sweepAfter) delay(random func(below int64) int64) time.Duration {
	return s.remaining - time.Duration(random(int64(s.spread)+1))
}
