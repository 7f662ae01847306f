package chat

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/model"
)

// asksToRepeat reports whether a Run waits only for its own user to confirm calls that may already have run.
func asksToRepeat(waits []Wait) bool {
	return len(waits) > 0 && !slices.ContainsFunc(waits, func(wait Wait) bool { return !wait.UserMayApprove })
}

// decideRepeats handles a user who replies "yes" or "no" to a [Notice] that asks whether to run calls again. A protocol with
// notices has no other way to decide. If the Run still waits as the notice shows, decideRepeats records the decision and
// returns a cursor in that Run. Otherwise it returns the zero Cursor, and the reply is an ordinary message.
func (a *alignment) decideRepeats(ctx context.Context) (Cursor, error) {
	if a.last < 1 || a.last != len(a.Messages)-1 {
		return Cursor{}, nil
	}
	notice := a.Messages[a.last-1]
	reply := a.Messages[a.last]
	yes, isConsent := agentrun.ParseConsent(reply.Text[reply.context:])
	if !isConsent || len(reply.Files) > 0 || notice.Role != model.RoleAssistant {
		return Cursor{}, nil
	}
	run, err := a.find(ctx, noticedRun(notice.Text))
	if run == nil || run.Conversation != a.conversation { // a copy of the chat must not decide for the original
		return Cursor{}, err
	}
	defer memory.Mark(ctx)()
	summary, err := a.Runs().Retain(ctx, run.RunID, nil)
	if err != nil {
		return Cursor{}, err
	}
	waits := a.waitsOf(summary)
	if !asksToRepeat(waits) || summary.Cancelled != nil || !endsWithNotice(notice.Text, Notice(run.RunID, waits, a.MayRegenerate())) {
		return Cursor{}, nil
	}
	var decisions []agentrun.Decision
	for _, wait := range waits {
		decisions = append(decisions, agentrun.Decision{Action: agentrun.Verdict(yes), CallID: wait.CallID, Seen: wait.Seq})
	}
	err = a.Decide(ctx, run.RunID, a.Caller.Scope, decisions...)
	if err != nil && !agentrun.IsLate(err) { // the stream reports the outcome of a late decision
		return Cursor{}, err
	}
	return Cursor{Run: run.RunID, Known: Known{Run: run.RunID, Turn: summary.Turn, NoticeSeq: summary.Seq}}, nil
}
