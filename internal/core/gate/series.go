package gate

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// BySeries is the [Decision.Rule] of a call that an earlier approval covers; see [journal.Series].
const BySeries = "@series"

// TakesSeries reports whether a Run can start or inherit a series. A sub-agent's cannot, and neither can one that a
// schedule or a gateway client has started.
func TakesSeries(runID string, run *journal.RunStarted) bool {
	byGateway := run.Client != "" || run.Relayed || run.AgentClient != (journal.AgentClient{})
	return run.Parent == nil && !byGateway && schedule.OfRun(runID) == ""
}

// withSeries completes the decision on a call that only its class holds. If the call's series may cover it, the call is
// allowed. Otherwise it stays held, and its approver may be offered a series.
func (r Rules) withSeries(call *Call, held Decision) Decision {
	if !r.permitsSeries(call) {
		return held
	}
	// The operator may have turned on by_other since the Run's user gave the series.
	if call.Series != nil && (call.Series.Decider == journal.DeciderOther || !r.ByOther()) {
		return allow(BySeries)
	}
	held.Offer = new(r.Process.settings.Series.Limits())
	return held
}

func (r Rules) permitsSeries(call *Call) bool {
	isListed := slices.ContainsFunc(r.Process.settings.Series.Tools, call.Tool.Is) || slices.ContainsFunc(r.TenantSeries, call.Tool.Is)
	if !call.takesSeries || !isListed {
		return false
	}
	switch call.Tool.Kind {
	case toolkind.Server, toolkind.Peer, toolkind.Host, toolkind.Client:
	default:
		return false
	}
	// A rule such as "allow refunds up to 50" leaves the larger ones to the class. A series would lift that limit.
	hasAllowRule := r.anyRule(func(rule rule) bool { return rule.Then == journal.VerdictAllow && rule.covers(&call.Tool) })
	return !hasAllowRule && call.Earlier() == nil
}
