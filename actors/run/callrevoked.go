package run

import (
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// failIfRevoked fails a started call instead of making another attempt, if the tenant may no longer use the Spec. It reports
// whether it has done so. A poll of an MCP task is no such attempt.
func (c *callRunner) failIfRevoked(call *toolCall, now time.Time) bool {
	err := c.checkSpec()
	if err == nil || call.task != nil {
		return false
	}
	if call.program != nil { // a replay has the open calls of its earlier execution
		c.programs.refuseHeld(call.id)
		c.programs.settleRemaining(call.id)
	}
	finished := failed(err)
	finished.Verdict = journal.VerdictDeny
	finished.Rule = gate.ByAccess
	c.settle(call, now, finished)
	return true
}
