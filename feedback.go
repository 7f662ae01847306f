package psych

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
)

// SetFeedback stores a user's rating of a Run, and replaces that user's earlier one. It does not check the owner; for an
// ID from a request, use [User.SetFeedback]. The score is 1 or -1, and the comment may be empty:
//
//	_, err := runtime.Runs().SetFeedback(ctx, run.ID(), ann, -1, "It refunded the wrong order.")
//
// It fails with [failure.InvalidArguments] for an unknown Run, with [failure.Busy] while the user is being erased, and
// with [failure.BudgetExceeded] if the Run or the user's tenant has no capacity for more feedback. The store must be a
// [journal.FeedbackStore], as the built-in stores are.
func (r Runs) SetFeedback(ctx context.Context, id string, by Scope, score int, comment string) (journal.Feedback, error) {
	feedback, err := r.runs.SetFeedback(ctx, id, by, score, comment)
	return feedback, blameContext(ctx, err)
}

// Feedback returns all users' feedback on a Run, oldest first. It does not check the owner; pass an ID from a request to
// [User.Find] first. An unknown Run has none.
func (r Runs) Feedback(ctx context.Context, id string) ([]journal.Feedback, error) {
	found, err := r.runs.Feedback(ctx, id)
	return found, blameContext(ctx, err)
}

// DeleteFeedback deletes a user's feedback on a Run, if there is any. It does not check the owner; pass an ID from a
// request to [User.Find] first.
func (r Runs) DeleteFeedback(ctx context.Context, id string, by Scope) error {
	return blameContext(ctx, r.runs.DeleteFeedback(ctx, id, by))
}
