package agentrun

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// SetFeedback stores a user's rating of a Run, and replaces that user's earlier one.
func (r Runs) SetFeedback(ctx context.Context, id string, by messages.Scope, score int, comment string) (journal.Feedback, error) {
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
		return journal.Feedback{}, runstore.Failure(err)
	case !found:
		return journal.Feedback{}, runlog.UnknownRun(id)
	}
	return feedback, nil
}

// admitFeedback rejects feedback that its author's erasure would miss. It lets the users of a full tenant change their
// feedback, but not add any.
func (r Runs) admitFeedback(ctx context.Context, id string, by messages.Scope) error {
	if r.engine == nil {
		return nil
	}
	if err := r.engine.CheckMayStore(ctx, by); err != nil {
		return err
	}
	full := r.engine.Data.Quotas.Check(inventory.FeedbackQuota, by.Tenant)
	if full == nil {
		return nil
	}
	given, err := r.Feedback(ctx, id)
	if err != nil || slices.ContainsFunc(given, func(feedback journal.Feedback) bool { return feedback.By == by }) {
		return err
	}
	return full
}

// Feedback returns all users' feedback on a Run, oldest first.
func (r Runs) Feedback(ctx context.Context, id string) ([]journal.Feedback, error) {
	found, err := r.features.Feedback.RunFeedback(ctx, id)
	return found, runstore.Failure(err)
}

// DeleteFeedback deletes a user's feedback on a Run, if there is any.
func (r Runs) DeleteFeedback(ctx context.Context, id string, by messages.Scope) error {
	return runstore.Failure(r.features.Feedback.DeleteFeedback(ctx, id, by))
}
