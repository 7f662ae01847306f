package budget

import (
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// A Run reserves at most a tenth of its time for a report, and a whole tree at most a fifth.
	runParts, treeParts = 10, 5
	// longReport is the most time that a report is assumed to take, unless the model has been slower.
	longReport = 2 * time.Minute
	// unlimited is longer than any Spec's deadline.
	unlimited = 1000 * time.Hour
)

// TimePlan divides the end of the time of a Run with limits.wrap_up. If a root has 10 minutes, its sub-agents are due after
// 9, and theirs after 8:30. No Run of that tree is asked for its report in the first 8 minutes.
type TimePlan struct {
	// Due is when the Run should have ended. That is its deadline, less the time that the Runs above it have reserved.
	Due time.Time
	// deadline is the hard limit, and whole the time from the Run's start until Due.
	deadline time.Time
	whole    time.Duration
	// own is the most that the Run may reserve before Due. tree is the most for the Run and its descendants together.
	own, tree time.Duration
	// latest and slowest are durations of the model's responses.
	latest, slowest time.Duration
}

// PlanTime returns the plan of the Run whose responses f has observed.
func (f *Forecast) PlanTime(state *journal.State, definition *spec.Spec) TimePlan {
	limit := definition.Limits.Deadline
	p := TimePlan{deadline: state.Deadline(limit), latest: f.latest, slowest: f.slowest}
	p.Due = p.deadline
	p.whole = max(p.Due.Sub(state.StartedAt)-state.Rested, 0)
	p.own = p.whole / runParts
	p.tree = p.whole / treeParts
	parent := state.Started.Parent
	if parent == nil || parent.ReservedMS == 0 {
		return p
	}

	inherited := state.Deadline(unlimited).Add(-time.Duration(parent.ReservedMS) * time.Millisecond)
	if inherited.Before(p.Due) {
		p.whole = max(p.whole-p.Due.Sub(inherited), 0)
		p.Due = inherited
	}
	spare := time.Duration(parent.SpareMS) * time.Millisecond
	share := spare
	if len(definition.Agents) > 0 {
		share /= 2
	}
	// The sub-agent has an inherited limit and one of its own. Each permits a reserve, of which only the part before Due counts.
	inheritedAfter := inherited.Sub(p.Due)
	ownAfter := limit - p.whole
	p.own = max(share-inheritedAfter, limit/runParts-ownAfter)
	p.tree = max(spare-inheritedAfter, limit/treeParts-ownAfter)
	return p
}

// reportTime returns the time that is reserved for the report itself, which is longer than a response with calls.
func (p TimePlan) reportTime() time.Duration {
	usual := min(max(p.own, p.whole/runParts)/2, longReport)
	return min(max(usual, p.slowest*3/2), p.own)
}

// ReportAt returns when the Run should stop waiting for tools. [TimePlan.IsNear] is true at that time, even if a request's
// deadline has rounded it down to a millisecond.
func (p TimePlan) ReportAt() time.Time { return p.Due.Add(time.Millisecond - p.reportTime()) }

// IsNear reports whether too little time is left for both another response and the report.
func (p TimePlan) IsNear(now time.Time) bool {
	return p.Due.Sub(now) < min(p.latest+p.reportTime(), p.own)
}

// MayReport reports whether now is in the part of its time that the Run may reserve.
func (p TimePlan) MayReport(now time.Time) bool { return p.Due.Sub(now) < p.own }

// ForChild returns the [journal.Parent.ReservedMS] and [journal.Parent.SpareMS] of a sub-agent that starts now.
func (p TimePlan) ForChild() (reservedMS, spareMS int64) {
	answer := min(p.latest+2*p.reportTime(), p.own)
	reserved := p.deadline.Sub(p.Due) + answer
	spare := min(p.tree-answer, p.own)
	return max(reserved.Milliseconds(), 1), spare.Milliseconds()
}
