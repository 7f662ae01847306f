package budget

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// Shortage says that a sub-agent should stop, so that the Runs above it can still answer.
type Shortage struct {
	// Limit is "max_tokens" or "max_cost". It is "" if the sub-agent may continue.
	Limit string
	// NoReport means that even its report would take too much.
	NoReport bool
}

// longestWait limits how long a sub-agent waits for others to stop and leave room for its report.
const longestWait = time.Second

// Member is the sub-agent for which [Tree.Forecast] decides.
type Member struct {
	RunID   string
	Outlook Outlook
	// IsReporting reports whether another Run has started its report. It may read that Run's journal.
	IsReporting func(ctx context.Context, runID string) bool
}

// Forecast finds a shared limit that leaves no room for another turn and a report of each unfinished sub-agent. Only the
// totals of the others are known, so it assumes that they are similar to m. It may block for up to a second.
func (t Tree) Forecast(ctx context.Context, m Member) (Shortage, error) {
	shortage, wait, err := t.findShortage(ctx, m)
	if err != nil || !shortage.NoReport || wait == 0 {
		return shortage, err
	}
	// Sub-agents that decide at the same moment each count the others' requests, so all of them would stop without a report.
	// They therefore decide again one after another, and each one that stops leaves more room for the next.
	if err := backoff.Sleep(ctx, wait); err != nil {
		return shortage, err
	}
	latest, _, err := t.findShortage(ctx, m)
	if err != nil {
		return shortage, err
	}
	// The limit may no longer seem near. But the others have stopped to make room for a report, not for an ordinary turn.
	shortage.NoReport = latest.NoReport
	return shortage, nil
}

// findShortage reads the tree's usage once. wait is the time that the sub-agents after m get to decide first.
func (t Tree) findShortage(ctx context.Context, m Member) (_ Shortage, wait time.Duration, _ error) {
	sums := make([]treeOutlook, len(t.limits))
	err := t.each(ctx, func(limit int, run journal.RunInfo) { sums[limit].add(run, m.RunID, m.Outlook) })
	if err != nil {
		return Shortage{}, 0, err
	}
	for i, sum := range sums {
		limit := t.limits[i]
		threshold := treeThreshold
		if m.Outlook.ownTokens == 0 && sum.hasExhausted {
			threshold = lateThreshold
		}
		field := threshold.near(limit.MaxTokens, limit.MaxCost, sum.used.Add(sum.least), sum.used.Add(sum.likely))
		if field == "" {
			continue
		}
		// Even the last sub-agent waits, so that the others find the limit near before it stops.
		if sum.running > 1 {
			wait = longestWait * time.Duration(sum.later+1) / time.Duration(sum.running+1)
		}
		return Shortage{Limit: field, NoReport: !sum.allowsReport(ctx, m, limit)}, wait, nil
	}
	return Shortage{}, 0, nil
}

// treeOutlook adds up the Runs that share a limit, from the view of one sub-agent.
type treeOutlook struct {
	used journal.Spend
	// least is a low estimate of one more request of each unfinished sub-agent, and likely a likely estimate of two.
	least, likely journal.Spend
	// pending is a likely estimate of one request of each running sub-agent. Another one's request may already be in flight,
	// and is missing from used until its response has been recorded.
	pending journal.Spend
	// running counts those sub-agents, and later the ones among them whose IDs follow this sub-agent's.
	running, later int
	// mayReport holds the IDs of the other Runs that may have started a report for the budget.
	mayReport []string
	// hasOthers means that there is a Run besides the sub-agent and its ancestors, and hasExhausted that one ran out of budget.
	hasOthers, hasExhausted bool
}

// allowsReport reports whether the Runs above m can probably still answer after its report.
func (t *treeOutlook) allowsReport(ctx context.Context, m Member, limit journal.TreeLimit) bool {
	// The parent of an only sub-agent would have nothing to say without its report, and a sub-agent that has delegated
	// must pass on the reports that it has got.
	if !t.hasOthers || m.Outlook.delegated {
		return true
	}
	total := t.used.Add(t.pending)
	if treeThreshold.near(limit.MaxTokens, limit.MaxCost, total, total) == "" {
		return true
	}
	if runThreshold.near(limit.MaxTokens, limit.MaxCost, total, total) != "" {
		return false
	}
	// The report fits the limit, but takes from the margin for the answers above. That is worthwhile only while they have no other.
	return !slices.ContainsFunc(t.mayReport, func(runID string) bool { return m.IsReporting(ctx, runID) })
}

func (t *treeOutlook) add(run journal.RunInfo, runID string, own Outlook) {
	t.used = t.used.Add(journal.Spend{Tokens: run.Tokens, Cost: run.Cost})
	t.hasExhausted = t.hasExhausted || run.ErrorKind == failure.KindBudgetExceeded
	least := own.least
	scale := 1.0
	if run.RunID != runID {
		if runstore.InTree(run.RunID, runID) {
			return // the threshold leaves a margin for the answers of ancestors
		}
		t.hasOthers = true
		if !run.Status.Ended() || run.ErrorKind == failure.KindBudgetExceeded {
			t.mayReport = append(t.mayReport, run.RunID)
		}
		if run.Status.Ended() || own.ownTokens == 0 {
			return
		}
		// While a history grows steadily, a request grows with the square root of the Run's total.
		ratio := float64(run.Tokens) / float64(own.ownTokens)
		scale = math.Sqrt(ratio)
		// A Run that has used less may not be growing at all, so its low estimate falls faster than its total.
		share := min(ratio, 1)
		least = scaled(own.usual, share*share)
	}
	t.least = t.least.Add(least)
	t.likely = t.likely.Add(scaled(own.likely.Add(own.after), max(scale, 1)))
	if run.RunID != runID && run.Status == journal.StatusSuspended {
		return
	}
	request := scaled(own.likely, scale)
	if run.RunID != runID && run.Tokens == 0 {
		request = own.first
	}
	t.pending = t.pending.Add(request)
	t.running++
	if run.RunID > runID {
		t.later++
	}
}

func scaled(spend journal.Spend, factor float64) journal.Spend {
	return journal.Spend{Tokens: int64(float64(spend.Tokens) * factor), Cost: spend.Cost * factor}
}
