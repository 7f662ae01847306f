package agentrun

import (
	"context"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// NotShown is the message for a user whose reply was rejected by [Service.WasShown].
const NotShown = "Your reply was not applied, because the request that it answers has ended. The run now waits for another one."

func shownName(wait Wait) string {
	return inventory.ShownWait.Name(wait.runID, strconv.FormatInt(wait.Seq, 10))
}

// Show stores a note that the caller has been shown a pending request, such as an approval, so that a later plain reply
// such as "approve" may decide it; see [Service.WasShown]. It ignores errors: without the note, the reply is rejected
// and the request is shown again.
func (s Service) Show(ctx context.Context, run *Snapshot, wait Wait) {
	if shown, err := s.WasShown(ctx, run, wait); !shown && err == nil {
		_ = s.Features().Notes.PutNote(ctx, s.Caller.Scope, shownName(wait), []byte{1}, inventory.ShownWait.Lifetime)
	}
}

// WasShown reports whether a reply that names no call, such as a plain "approve", may decide a wait. Suppose that a
// user was shown the refund of order 1, a colleague approves it, and the Run now waits for the refund of order 999. The
// user's reply must not approve that. So the wait must have been passed to [Service.Show] for this caller. A Run's
// first wait is exempt, because the reply cannot be meant for an earlier one.
func (s Service) WasShown(ctx context.Context, run *Snapshot, wait Wait) (bool, error) {
	if wait.Seq == run.firstWait {
		return true, nil
	}
	note, err := s.Features().Notes.Note(ctx, s.Caller.Scope, shownName(wait))
	return note != nil, runstore.Failure(err)
}

// IsIdentified reports whether an approval that names the call of a wait can mean only that wait. One call may need several
// approvals, as when a sub-agent makes two refunds. Each wait after the first must then have been shown to the caller.
func (s Service) IsIdentified(ctx context.Context, run *Snapshot, wait Wait) (bool, error) {
	if shown, err := s.WasShown(ctx, run, wait); shown || err != nil {
		return shown, err
	}
	_, decision, _, err := s.findDecision(ctx, run.RunID, wait.Seq-1, func(earlier journal.Suspended) bool {
		return earlier.CallID == wait.CallID && earlier.Reason == journal.ReasonApproval
	})
	return decision == nil, runstore.Failure(err)
}

// BeforeDecision returns the sequence number just before the caller's latest decision on a call, so that a stream of
// the records after it starts with that decision. An empty callID matches any call. The result is 0 if there is no such
// decision.
//
// A decision for a sub-agent is copied to its Run only a moment after the request. Until then, the result is the
// sequence number of the sub-agent's last wait that started before the request. The parameter requested is the time at
// which the request arrived.
func (s Service) BeforeDecision(ctx context.Context, id, callID string, requested time.Time) (seq int64, _ error) {
	defer membudget.Mark(ctx)()
	for record, err := range runlog.Each(ctx, s.Engine.Store, id, 0, journal.DetailOutline) {
		if err != nil {
			return 0, runstore.Failure(err)
		}
		switch entry := record.Entry.(type) {
		case journal.Resumed:
			if s.hasMade(entry) && (callID == "" || entry.CallID == callID) {
				seq = record.Seq - 1
			}
		case journal.Suspended:
			if runstore.ParentID(id) != "" && record.At.Before(requested) {
				seq = record.Seq
			}
		}
	}
	return seq, nil
}
