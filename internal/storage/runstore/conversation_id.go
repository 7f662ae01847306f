package runstore

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/journal"
)

// ConversationID returns the ID of the first Run in the conversation that state belongs to, or "" for an empty
// state. Older versions did not record this ID, so for their Runs it follows the links to earlier Runs.
func ConversationID(ctx context.Context, store journal.Store, state *journal.State) (string, error) {
	if state.Started == nil {
		return "", nil
	}
	id, started := state.RunID, *state.Started
	// Reusing the idempotency key of a deleted Run can create a cycle.
	for seen := map[string]bool{}; !seen[id]; {
		parent := cmp.Or(started.Follows, started.Retries)
		if started.Conversation != "" || parent == "" {
			break
		}
		earlier, err := Start(ctx, store, parent)
		if earlier == nil {
			return parent, err
		}
		seen[id], id, started = true, parent, *earlier
	}
	return cmp.Or(started.Conversation, id), nil
}
