package catalog

import (
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// effect is an action that the machine asks the actor to perform.
type effect interface{ isEffect() }

type (
	respondSnapshot struct {
		asked    supervise.Asked
		snapshot *messages.Snapshot
	}
	respondFailure struct {
		asked supervise.Asked
		why   error
	}
	// releaseAfter schedules the release of a held request.
	releaseAfter struct {
		asked supervise.Asked
		wait  time.Duration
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
	// sweepAfter schedules onSweep. The list's TTL expires after remaining, and the sweep comes a random time of at most
	// spread before that.
	sweepAfter struct {
		number            uint64
		remaining, spread time.Duration
	}
	// openWatch subscribes to list_changed. If breaks is positive, the stream has ended that many times, and it waits
	// for a backoff first.
	openWatch struct {
		epoch  uint64
		breaks int
	}
	closeWatch struct{}
)

func (respondSnapshot) isEffect() {}
func (respondFailure) isEffect()  {}
func (releaseAfter) isEffect()    {}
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
