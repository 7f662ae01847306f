package run

import (
	"time"

	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
)

// If the runtime has an audit feed, a write is sent only after its line is written. The worker that appends a call's start
// waits for that line. A crash may come between the two, so the check of a retry after a crash waits for it too.

// onAudited precedes the handler of a successful append. err is why the lines of its writes are not written, or nil.
func (j *journalWriter) onAudited(err error) { j.auditErr = err }

// refuseIfUnaudited refuses a write whose start has just been stored without its line. It reports whether it has.
func (c *callRunner) refuseIfUnaudited(started journal.ToolCallStarted, auditErr error, now time.Time) bool {
	if auditErr == nil || !auditfeed.IsWrite(started) {
		return false
	}
	call, isActive := c.table.find(started.CallID, phasesActive)
	if !isActive { // the Run is finishing, so the call is not sent in any case
		return false
	}
	c.settle(call, now, c.refusalOf(call, auditErr))
	return true
}
