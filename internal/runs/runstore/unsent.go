package runstore

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// UnsentCalls identifies calls that have finished without reaching their tools. The totals of rules count a call just before it
// is sent, so they may include these.
type UnsentCalls struct {
	scope messages.Scope
	calls []totals.CallID
}

// UnsentIn returns the unsent calls among the outcomes that are about to be appended to a Run.
func UnsentIn(state *journal.State, entries []journal.Entry) (unsent UnsentCalls) {
	for _, entry := range entries {
		finished, isOutcome := entry.(journal.ToolCallFinished)
		if isOutcome && (finished.Outcome == journal.OutcomeRefused || finished.Unsent) {
			unsent.scope = state.Started.Scope
			unsent.calls = append(unsent.calls, totals.NewCallID(state.RunID, state.StartedAt, state.Turn, finished.CallID))
		}
	}
	return unsent
}

// Uncount returns the amounts of the calls to the totals. Their outcomes must be stored first, because until then another
// process could still send them. After an error the totals stay too high, which permits nothing.
func (u UnsentCalls) Uncount(ctx context.Context, store journal.Store) error {
	if len(u.calls) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Timeout)
	defer cancel()
	return storeext.InternalOf(store).UncountCalls(ctx, u.scope, u.calls)
}
