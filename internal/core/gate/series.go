package gate

import (
	"slices"
	"strings"
	"time"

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

// SeriesUse holds the facts that determine whether a series covers one call; see [SeriesUse.Covers].
type SeriesUse struct {
	// Series includes in its count the starts that are not stored yet.
	Series journal.Series
	// NotEnded means that the store has confirmed that no user has ended the series. It is false until the caller has read that.
	NotEnded bool

	// tool, definition and labels describe the call, and now is the time of the check.
	tool       Tool
	definition string
	labels     []journal.Label
	now        time.Time
	// isCounted means that the call has started under the series. isExcluded means that the series is closed to it.
	isCounted, isExcluded bool
}

// Covers reports whether the series covers the call. Every path that releases a call or shows a series calls it: a Run's check,
// the start of a call, a function's claim, the end of the waits beside an approval, and the list of the series in force.
//
// u may be nil. If rules is nil, they are not checked, so that result alone must never let a call be sent.
func (u *SeriesUse) Covers(rules *Rules) bool {
	if u == nil || !u.NotEnded || u.isExcluded {
		return false
	}
	series := u.Series
	hasRoom := u.isCounted || series.Used < series.Calls
	if !hasRoom || !u.now.Before(series.ExpiresAt) || !series.Matches(u.tool.Public, u.definition, u.labels) {
		return false
	}
	if rules == nil {
		return true
	}
	// The operator may have changed the rules, or turned on by_other, since the series was given.
	return rules.permitsSeries(u.tool) && (series.Decider == journal.DeciderOther || !rules.ByOther())
}

// SeriesIn returns the use of a Run's series by c, which is the Run's call callID, or nil if it has no series to use. definition is
// the [journal.Suspended.CanonicalDefinition] of the tool. pending holds the Run's entries that are not stored yet.
func (c Call) SeriesIn(run *journal.State, pending []journal.Entry, callID, definition string, now time.Time) *SeriesUse {
	if len(run.Series) == 0 || slices.ContainsFunc(pending, journal.EndsSeries) {
		return nil
	}
	logged := run.Call(callID)
	hasStarted := logged != nil && logged.Started != nil
	isReleased := logged != nil && logged.Decision != nil && logged.Decision.Covered
	for _, series := range slices.Backward(run.Series) {
		if series.Name != c.Tool.Public || (hasStarted && !startsUnder(*logged.Started, series)) {
			continue
		}
		for _, entry := range pending {
			if started, ok := entry.(journal.ToolCallStarted); ok && startsUnder(started, series) {
				series.Used++
			}
		}
		return &SeriesUse{
			Series:     series,
			tool:       c.Tool,
			definition: definition,
			labels:     c.Labels,
			now:        now,
			isCounted:  hasStarted,
			isExcluded: run.IsClosed(series) && !hasStarted && !isReleased,
		}
	}
	return nil
}

func startsUnder(started journal.ToolCallStarted, series journal.Series) bool {
	return started.CoveredBy != nil && started.CoveredBy.Series == series.ID
}

// UseByWait returns the use of a series that is being given, by a call that already waits for approval.
func UseByWait(series journal.Series, wait *journal.Suspended, now time.Time) *SeriesUse {
	return &SeriesUse{
		Series:     series,
		NotEnded:   true,
		tool:       Tool{Public: wait.Name},
		definition: wait.CanonicalDefinition,
		labels:     wait.Labels,
		now:        now,
		isExcluded: wait.Series == nil, // something other than its class holds the call
	}
}

// NextUse returns the use of one of a Run's series by a further call like the approved one.
func NextUse(run *journal.State, series journal.Series, now time.Time) *SeriesUse {
	tool := NewTool(series.Name, "", "", "")
	tool.lacksFullName = mayBeAltered(series.Name)
	return &SeriesUse{
		Series:     series,
		tool:       tool,
		definition: series.Definition,
		labels:     run.Labels,
		now:        now,
		isExcluded: run.IsClosed(series),
	}
}

// mayBeAltered reports whether a public name ends like one that narrow.PublicName has given a digest.
func mayBeAltered(public string) bool {
	const digestDigits = 10
	suffix := public[strings.LastIndex(public, "_")+1:]
	return len(suffix) == digestDigits && strings.Trim(suffix, "0123456789abcdef") == ""
}

// withSeries completes the decision on a call that only its class holds. If the call's series covers it, the call is
// allowed. Otherwise it stays held, and its approver may be offered a series.
func (r Rules) withSeries(call *Call, held Decision) Decision {
	if !call.takesSeries || !r.permitsSeries(call.Tool) || call.Earlier() != nil {
		return held
	}
	if call.Series.Covers(&r) {
		return allow(BySeries)
	}
	held.Offer = new(r.Process.settings.Series.Limits())
	return held
}

func (r Rules) permitsSeries(tool Tool) bool {
	lists := func(pattern string) bool { return tool.Is(pattern) || tool.lacksFullName }
	if !slices.ContainsFunc(r.Process.settings.Series.Tools, lists) && !slices.ContainsFunc(r.TenantSeries, lists) {
		return false
	}
	switch tool.Kind {
	case toolkind.Server, toolkind.Peer, toolkind.Host, toolkind.Client:
	default:
		return false
	}
	// A rule such as "allow refunds up to 50" leaves the larger ones to the class. A series would lift that limit.
	return !r.anyRule(func(rule rule) bool { return rule.Then == journal.VerdictAllow && rule.covers(&tool) })
}
