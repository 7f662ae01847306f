package chat

import (
	"context"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// asksToRepeat reports whether a Run waits only for its own user to confirm calls that may already have run.
func asksToRepeat(waits []Wait) bool {
	return len(waits) > 0 && !slices.ContainsFunc(waits, func(wait Wait) bool { return !wait.UserMayApprove })
}

// decideRepeats handles a user who replies "yes" or "no" to a [Notice] that asks whether to run calls again. A protocol with
// notices has no other way to decide. If the Run still waits as the notice shows, decideRepeats records the decision and
// returns a cursor in that Run.
//
// The notice may already have that decision, as when an SDK retries the request or the user regenerates its response. As a new
// message, "yes" could make the model repeat the call once more, so the request then only follows the Run. In all other cases,
// decideRepeats returns the zero Cursor, and the reply is an ordinary message.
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
	defer membudget.Mark(ctx)()
	earlier := noticeDecision{notice: strings.TrimSpace(notice.Text)}
	summary, err := a.Runs().Retain(ctx, run.RunID, earlier.observe)
	if err != nil {
		return Cursor{}, err
	}
	hasFailed := summary.Finished != nil && summary.Finished.State != journal.StateCompleted
	if summary.Cancelled != nil || hasFailed {
		return Cursor{}, nil
	}
	if earlier.decision != nil && earlier.decision.Approved == yes {
		return Cursor{Run: run.RunID, Known: earlier.known, Observes: a.Thread == "", repeated: true}, nil
	}
	waits := a.waitsOf(summary)
	if !asksToRepeat(waits) || !endsWithNotice(notice.Text, Notice(run.RunID, waits, a.MayRegenerate())) {
		return Cursor{}, nil
	}
	if a.Refusal != nil {
		return Cursor{}, a.Refusal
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

// noticeDecision searches a Run's records for the decision on the first wait of a [Notice] that asks whether to run calls again.
type noticeDecision struct {
	notice string
	// callID is that of the wait, or "" until the wait is found. decision is nil until a user has decided it.
	callID   string
	decision *journal.Resumed
	// known is the part of the Run's output that precedes the decision.
	known Known
	// isOver means that the wait has ended, perhaps without a decision.
	isOver bool
}

func (n *noticeDecision) observe(record journal.Record) {
	if n.isOver {
		return
	}
	switch entry := record.Entry.(type) {
	case journal.TurnStarted:
		n.known.Turn = entry.Turn
	case journal.Suspended:
		ending := referenceLine(record.Seq) + "\n" + waitingLine(record.RunID, entry.Reason)
		if entry.UserMayApprove && strings.HasSuffix(n.notice, ending) {
			n.callID = entry.CallID
		}
	case journal.Resumed:
		if entry.CallID != n.callID {
			return
		}
		n.isOver = true
		n.known.Run = record.RunID
		n.known.NoticeSeq = record.Seq - 1
		if entry.Rule == "" {
			n.decision = &entry
		}
	}
}
