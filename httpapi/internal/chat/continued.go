package chat

import (
	"context"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// findContinued sets a.continuedRun if the thread's latest Run is executing again after a wait that has ended its response.
//
// A new message in a thread normally interrupts the latest Run. But a user who has logged in, or whose call an approver has
// just approved, does not see the Run continue, and is advised to write again to get the answer. An interrupt would abort
// the very call for which they have waited, so the message steers the Run instead, as it does without a thread.
func (a *alignment) findContinued(ctx context.Context) error {
	isExecuting := a.latest != nil && a.latest.Status == journal.StatusRunning
	if !isExecuting || a.anchor != nil || a.ResumesWaits {
		return nil
	}
	run := a.latest.RunID
	// A client that sends no history cannot show that it has a notice. Only the wait for a login counts then, because the
	// user may have decided any other wait in this chat, and be watching the Run.
	isNoticed := a.last > 0 && a.Messages[a.last-1].Role == model.RoleAssistant && noticedRun(a.Messages[a.last-1].Text) == run
	defer membudget.Mark(ctx)()
	var known Known
	turn := 0
	summary, err := a.Runs().Retain(ctx, run, func(record journal.Record) {
		switch entry := record.Entry.(type) {
		case journal.TurnStarted:
			turn = entry.Turn
		case journal.Suspended:
			hasEndedResponse := isNoticed || entry.Reason == journal.ReasonAuthorization
			if hasEndedResponse && known.Run == "" {
				known = Known{Run: run, Turn: turn}
			}
		}
	})
	if err != nil {
		return err
	}
	waitsAgain := summary.Resting && len(a.waitsOf(summary)) > 0
	if !waitsAgain {
		a.continuedRun = known
	}
	return nil
}
