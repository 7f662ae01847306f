package budget

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// SpentByTree returns the recorded usage of a Run and its finished descendants.
func SpentByTree(state *journal.State) journal.Spend {
	usage, cost := state.TreeUsage()
	return journal.Spend{Tokens: usage.Tokens(), Cost: cost}
}

// CheckTree fails if a Run's children have used up what its limits permit. Call it only while no child is running.
func CheckTree(limits spec.Limits, state *journal.State) error {
	if state.Children == 0 {
		return nil
	}
	return checkRun(limits, SpentByTree(state))
}

// Inherit returns a Run's limits, lowered to those of the Runs above it. A sub-agent's usage is therefore metered,
// and its models need prices, whenever a limit covers it. parent may be nil.
func Inherit(limits spec.Limits, parent *journal.Parent) spec.Limits {
	if parent == nil {
		return limits
	}
	for _, above := range parent.Limits {
		limits.MaxTokens, limits.MaxCost = lowerLimit(limits.MaxTokens, above.MaxTokens), lowerLimit(limits.MaxCost, above.MaxCost)
	}
	return limits
}

// lowerLimit returns the lower of two limits, where 0 means none.
func lowerLimit[T int64 | float64](a, b T) T {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Shared is the [model.Port] of a sub-agent's Run. Before each request, it checks the usage that the whole tree has
// recorded against the limits of the Runs above.
type Shared struct {
	Port   model.Port
	Run    *journal.RunStarted
	Search func(context.Context, journal.Filter) ([]journal.RunInfo, error)
}

// Generate implements [model.Port].
func (s Shared) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	limits := s.Run.Parent.Limits
	used := make([]journal.Spend, len(limits))
	const pageSize = 200
	filter := journal.Filter{Query: journal.Query{Limit: pageSize}, Conversation: s.Run.Conversation}
	for more := true; more; {
		page, err := s.Search(ctx, filter)
		if err != nil {
			return model.Response{}, failure.New(failure.KindInternal, "cannot read the usage of the other runs in the tree", err)
		}
		more = len(page) == pageSize
		for _, run := range page {
			for i, limit := range limits {
				if runstore.InTree(limit.RunID, run.RunID) {
					used[i] = used[i].Add(journal.Spend{Tokens: run.Tokens, Cost: run.Cost})
				}
			}
			// Later pages hold only Runs that are older than the root.
			filter.Before, more = run.RunID, more && run.RunID != s.Run.Parent.Root
		}
	}
	for i, limit := range limits {
		if err := checkRun(spec.Limits{MaxTokens: limit.MaxTokens, MaxCost: limit.MaxCost}, used[i]); err != nil {
			return model.Response{}, failure.New(failure.KindBudgetExceeded, fmt.Sprintf("run %s shares its limits with its sub-agents, and %v", limit.RunID, err), err)
		}
	}
	return s.Port.Generate(ctx, request, onText)
}
