package run

import (
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// An approval can cover the next calls of its tool, and [gate.SeriesUse.Covers] decides whether it does. Several calls can be at
// the gate together, so the machine calls that again just before it records a start. That check also counts the starts that are
// not stored yet.

// gateCall returns what the rules know about a call in the Run's current state.
func (c *callRunner) gateCall(call *toolCall) gate.Call {
	tool := call.route.Tool
	gated := gate.NewCall(c.log, call.id, c.log.LabelsFor(c.parentOf(call.id))).Of(gateTool(tool), call.route.Arguments)
	if len(c.log.Series) == 0 {
		return gated
	}
	logged := c.log.Call(call.id)
	hasStarted := logged != nil && logged.Started != nil
	if hasStarted || !call.isApproved() { // a call with its own approval must not use up the series
		gated.Series = gated.SeriesIn(c.log, c.journal.pending(), call.id, canonicalDefinitionOf(tool), c.now())
	}
	return gated
}

// hasLostSeries reports whether the gate has allowed a call under a series that has ended or been replaced since.
func (c *callRunner) hasLostSeries(call *toolCall, result checked) bool {
	if result.Rule != gate.BySeries {
		return false
	}
	use := c.gateCall(call).Series
	if use == nil {
		return true
	}
	// The gate's check has just read the store, and applied the rules, for the series in its result.
	use.NotEnded = use.Series.ID == result.Series.ID
	return !use.Covers(nil)
}

// isReleased reports whether a series has ended a call's wait. The call then passes the gate like one that has never waited.
func isReleased(logged *journal.Call) bool { return logged.Decision != nil && logged.Decision.Covered }
