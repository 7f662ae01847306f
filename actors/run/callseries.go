package run

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// An approval can cover the next calls of its tool; see [journal.Series]. The machine finds the series for a call, and the gate
// decides whether it applies. Several calls can be at the gate together, so the machine checks the series again just before it
// records a start. That check also counts the starts that are not stored yet.

// seriesFor returns the series that may cover a call, or nil. A call that has started can use only the series that has counted it.
func (c *callRunner) seriesFor(call *toolCall) *journal.Series {
	i := slices.IndexFunc(c.log.Series, func(series journal.Series) bool { return series.Name == call.route.Tool.Public })
	if i < 0 {
		return nil
	}
	series := c.log.Series[i]
	if !series.Matches(call.route.Tool.Public, canonicalDefinitionOf(call.route.Tool), c.log.LabelsFor(c.parentOf(call.id))) {
		return nil
	}
	for _, entry := range c.journal.pending() {
		if journal.EndsSeries(entry) {
			return nil
		}
		if started, ok := entry.(journal.ToolCallStarted); ok && isCoveredBy(&started, series) {
			series.Used++
		}
	}
	var isOpen bool
	if logged := c.log.Call(call.id); logged != nil && logged.Started != nil {
		isOpen = isCoveredBy(logged.Started, series) && c.now().Before(series.ExpiresAt)
	} else {
		isOpen = !call.isApproved() && series.HasCallsAt(c.now())
	}
	if !isOpen {
		return nil
	}
	return &series
}

func isCoveredBy(started *journal.ToolCallStarted, series journal.Series) bool {
	return started.CoveredBy != nil && started.CoveredBy.Series == series.ID
}

// hasLostSeries reports whether the gate has allowed a call under a series that has ended or been replaced since.
func (c *callRunner) hasLostSeries(call *toolCall, result checked) bool {
	if result.Rule != gate.BySeries {
		return false
	}
	series := c.seriesFor(call)
	return series == nil || series.ID != result.Series.ID
}

// isReleased reports whether a series has ended a call's wait. The call then passes the gate like one that has never waited.
func isReleased(logged *journal.Call) bool { return logged.Decision != nil && logged.Decision.Covered }
