package budget

import (
	"context"
	"math"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// Shortage says that a sub-agent should stop, so that the Runs above it can still answer.
type Shortage struct {
	// Limit is "max_tokens" or "max_cost". It is "" if the sub-agent may continue.
	Limit string
	// NoReport means that even its report would take too much.
	NoReport bool
}

// Forecast finds a shared limit that leaves no room for another turn and a report of each unfinished sub-agent. It is called
// for the sub-agent with the given ID and outlook. Only the totals of the others are known, so it assumes that they are similar.
func (t Tree) Forecast(ctx context.Context, runID string, own Outlook) (Shortage, error) {
	sums := make([]treeOutlook, len(t.limits))
	err := t.each(ctx, func(limit int, run journal.RunInfo) { sums[limit].add(run, runID, own) })
	if err != nil {
		return Shortage{}, err
	}
	for i, sum := range sums {
		limit := t.limits[i]
		threshold := treeThreshold
		if own.ownTokens == 0 && sum.hasExhausted {
			threshold = lateThreshold
		}
		field := threshold.near(limit.MaxTokens, limit.MaxCost, sum.used.Add(sum.least), sum.used.Add(sum.likely))
		if field == "" {
			continue
		}
		// If there is room for only some of the reports, the first sub-agents write theirs. The parent of an only sub-agent
		// would have nothing to say without it, and a sub-agent that has delegated must pass on the reports that it has got.
		reports := sum.used.Add(sum.reports)
		isTooMuch := treeThreshold.near(limit.MaxTokens, limit.MaxCost, reports, reports) != ""
		return Shortage{Limit: field, NoReport: isTooMuch && sum.hasOthers && !own.delegated}, nil
	}
	return Shortage{}, nil
}

// treeOutlook adds up the Runs that share a limit, from the view of one sub-agent.
type treeOutlook struct {
	used journal.Spend
	// least is a low estimate of one more request of each unfinished sub-agent, and likely a likely estimate of two.
	least, likely journal.Spend
	// reports is the likely spend of the reports of this sub-agent and of those whose IDs precede its own.
	reports journal.Spend
	// hasOthers means that there is a Run besides the sub-agent and its ancestors, and hasExhausted that one ran out of budget.
	hasOthers, hasExhausted bool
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
		if run.Status.Ended() || own.ownTokens == 0 {
			return
		}
		// While a history grows steadily, a request grows with the square root of the Run's total.
		ratio := float64(run.Tokens) / float64(own.ownTokens)
		scale = max(math.Sqrt(ratio), 1)
		// A Run that has used less may not be growing at all, so its low estimate falls faster than its total.
		share := min(ratio, 1)
		least = scaled(own.usual, share*share)
	}
	t.least = t.least.Add(least)
	t.likely = t.likely.Add(scaled(own.likely.Add(own.after), scale))
	if run.RunID <= runID {
		t.reports = t.reports.Add(scaled(own.likely, scale))
	}
}

func scaled(spend journal.Spend, factor float64) journal.Spend {
	return journal.Spend{Tokens: int64(float64(spend.Tokens) * factor), Cost: spend.Cost * factor}
}
