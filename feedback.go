package psych

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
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
	feedback := journal.Feedback{RunID: id, By: by, Score: score, Comment: comment, At: time.Now().UTC()}
	if err := runindex.CheckFeedback(feedback); err != nil {
		return journal.Feedback{}, err
	}
	if err := r.admitFeedback(ctx, id, by); err != nil {
		return journal.Feedback{}, err
	}
	switch found, err := r.features.Feedback.PutFeedback(ctx, feedback); {
	case errors.Is(err, journal.ErrFeedbackFull):
		return journal.Feedback{}, failure.New(failure.KindBudgetExceeded, err.Error(), err)
	case err != nil:
		return journal.Feedback{}, storeError(ctx, err)
	case !found:
		return journal.Feedback{}, runlog.UnknownRun(id)
	}
	return feedback, nil
}

// admitFeedback rejects feedback that its author's erasure would miss. It lets the users of a full tenant change their
// feedback, but not add any.
func (r Runs) admitFeedback(ctx context.Context, id string, by Scope) error {
	if r.runtime == nil {
		return nil
	}
	if err := r.runtime.engine.CheckMayStore(ctx, by); err != nil {
		return err
	}
	full := r.runtime.engine.Data.Quotas.Check(inventory.FeedbackQuota, by.Tenant)
	if full == nil {
		return nil
	}
	given, err := r.Feedback(ctx, id)
	if err != nil || slices.ContainsFunc(given, func(feedback journal.Feedback) bool { return feedback.By == by }) {
		return err
	}
	return full
}

// Feedback returns all users' feedback on a Run, oldest first. It does not check the owner; pass an ID from a request to
// [User.Find] first. An unknown Run has none.
func (r Runs) Feedback(ctx context.Context, id string) ([]journal.Feedback, error) {
	found, err := r.features.Feedback.RunFeedback(ctx, id)
	return found, storeError(ctx, err)
}

// DeleteFeedback deletes a user's feedback on a Run, if there is any. It does not check the owner; pass an ID from a
// request to [User.Find] first.
func (r Runs) DeleteFeedback(ctx context.Context, id string, by Scope) error {
	return storeError(ctx, r.features.Feedback.DeleteFeedback(ctx, id, by))
}
