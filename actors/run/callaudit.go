package run

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/runs/runjournal"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
)

// If the runtime has an audit feed, a write is sent only after its line is written. The worker that appends a call's start
// waits for that line. If the line cannot be written, the write is postponed, as when its server is down. It then keeps its
// approval, and the later calls of the response stay queued behind it.
//
// The journal does not show whether a line was written, and the next attempt may be that of another process. So the worker
// that prepares a later attempt waits for the line too.

// byAudit is the rule of a write that is refused because its Run cannot wait for the feed.
const byAudit = "@audit"

// auditCheck is the result of waiting for the line of a started write. It is zero if the worker has not done so.
type auditCheck struct {
	isDone bool
	err    error
}

func checkAudit(ctx context.Context, store *runjournal.Journal, runID, callID string) auditCheck {
	return auditCheck{isDone: true, err: auditfeed.Of(store.Shared()).Confirm(ctx, runID, callID)}
}

// onAudited precedes the handler of a successful append. err is why the lines of its writes are not written, or nil.
func (j *journalWriter) onAudited(err error) { j.auditErr = err }

// onAudited precedes [callRunner.onPrepared].
func (c *callRunner) onAudited(callID string, check auditCheck) {
	if call, isAwaited := c.table.find(callID, phasesChecked); isAwaited && check.isDone {
		call.auditErr = check.err
	}
}

// mayLackLine reports whether a call is a started write whose line may be missing from the feed. A call that has waited for
// input or a login since its start was passed to its tool, so it has its line.
func (c *callRunner) mayLackLine(call *toolCall) bool {
	logged := c.log.Call(call.id)
	isStartedWrite := logged != nil && logged.Started != nil && auditfeed.IsWrite(*logged.Started)
	return isStartedWrite && call.resumption == nil
}

// stopIfUnaudited postpones a write whose line is not written, or gives it an outcome if it cannot wait. It reports whether
// it has done either.
func (c *callRunner) stopIfUnaudited(call *toolCall, now time.Time) bool {
	inProgram := c.parentOf(call.id) != ""
	delaysShutdown := inProgram && c.waits.handingOver
	switch {
	case call.auditErr == nil:
		return false
	case call.interrupted:
		// A wait would record the write as unsent, although the attempt before the crash may have been executed.
		c.settle(call, now, failed(call.auditErr))
	case !c.waits.survivesOutages(), c.mustSettleNow(), delaysShutdown:
		finished := c.refusalOf(call, call.auditErr)
		finished.Rule = byAudit
		c.settle(call, now, finished)
	case inProgram:
		// The Run cannot be unloaded while a program runs, so retry in this actor. The program's time limit ends the retries.
		call.retries++
		c.resend(call, backoff.Delay(call.retries, 0, c.rules.jitter()))
	default:
		c.table.move(call, phasePostponed)
		c.waits.scheduleRetry(outage{dependency: journal.DependencyAuditFeed, err: call.auditErr}, c.now())
	}
	return true
}
