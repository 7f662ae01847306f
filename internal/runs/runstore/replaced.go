package runstore

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/journal"
)

// ReplacedBy returns the ID of the Run that has replaced f's message or an earlier one, as an edit does. It returns "" if
// f's message is still part of the conversation.
//
// A conversation continues from its latest replacement, so f is replaced unless that Run descends from it. A second
// follow-up to one Run also starts a branch, but replaces nothing.
func (f *Followed) ReplacedBy(ctx context.Context, store journal.Store) (string, error) {
	runs, err := f.conversationRuns(ctx, store)
	if err != nil {
		return "", err
	}
	if own := slices.Index(runs, f.RunID); own >= 0 {
		runs = runs[:own]
	}
	var replacement, ancestor string
	for _, id := range runs { // newest first, so each Run precedes its ancestors
		if replacement != "" && id != ancestor {
			continue
		}
		started, err := Start(ctx, store, id)
		if err != nil {
			return "", err
		}
		if started == nil || (replacement == "" && !started.Replacement) {
			continue
		}
		replacement = cmp.Or(replacement, id)
		ancestor = cmp.Or(started.Follows, started.Retries)
	}
	if ancestor == f.RunID {
		return "", nil
	}
	return replacement, nil
}

// conversationRuns returns the IDs of the root Runs of f's conversation, newest first; see [searchRoster].
func (f *Followed) conversationRuns(ctx context.Context, store journal.Store) ([]string, error) {
	if f.roster.Filled {
		return f.roster.Runs, nil
	}
	return searchRoster(ctx, store, f.Started.Scope, cmp.Or(f.Started.Conversation, f.RunID))
}
