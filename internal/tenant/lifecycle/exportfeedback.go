package lifecycle

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// exportRunFeedback writes all users' feedback on a Run.
func (m *Manager) exportRunFeedback(ctx context.Context, run journal.RunInfo, w *Writer) error {
	if run.Feedback == (journal.FeedbackCounts{}) {
		return w.err
	}
	given, err := m.Features.Feedback.RunFeedback(ctx, run.RunID)
	for _, feedback := range given {
		w.Line("feedback", feedback)
	}
	return cmp.Or(err, w.err)
}

// exportFeedback writes a Scope's feedback on the Runs that are not in its export, such as an approver's reviews.
func (m *Manager) exportFeedback(ctx context.Context, scope messages.Scope, w *Writer) error {
	for page := ""; w.err == nil; {
		given, next, err := m.Features.Feedback.FeedbackBy(ctx, scope, page, exportPage)
		for _, feedback := range given {
			w.Line("feedback", feedback)
		}
		page = next
		if page == "" || err != nil {
			return cmp.Or(err, w.err)
		}
	}
	return w.err
}
