package run

import (
	"slices"

	"github.com/psych-systems/psych-go/journal"
)

// hasWaitedTooLong reports whether the Run has waited for a server or the audit feed until the time for its report, and
// has sent none of its unfinished calls.
func (c *callRunner) hasWaitedTooLong() bool {
	hasWaited := c.state == stateLoading && reportCanDoWithout(c.waits.lastRetry.Dependency)
	if !hasWaited || !c.reportsEarly() || c.log.Settled() || c.journal.busy() || c.now().Before(c.timePlan().ReportAt()) {
		return false
	}
	return !slices.ContainsFunc(c.log.Calls, func(logged journal.Call) bool {
		_, isUnsent := c.table.find(logged.CallID, phasePostponed)
		return logged.Started != nil && logged.Finished == nil && !isUnsent
	})
}

// abandonUnsent gives those calls the outcomes that the deadline would give them, so that the report can follow.
func (c *callRunner) abandonUnsent() {
	for _, call := range c.table.list(phasePostponed) {
		c.log.Call(call.id).Unsent = true
	}
	entries := journal.Settle(c.log, journal.RunFinished{Error: journalError(errNearDeadline)})
	c.journal.enqueue(entries[:len(entries)-1]...)
}
