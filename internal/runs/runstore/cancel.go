package runstore

import (
	"context"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/journal"
)

// Cancelled is the last entry of a cancelled Run.
var Cancelled = journal.RunFinished{State: journal.StateAborted, Error: &journal.Error{Kind: failure.KindCancelled, Message: "the run was cancelled"}}

const errFinished = errcode.RunFinished

// Cancel records a cancellation request for a Run and its descendants. by names the user who cancels.
//
// Normally the process that owns a Run sees the request and finishes the Run. If no process owns it, as when it is
// suspended, Cancel finishes it as aborted itself. There are two exceptions, in which a process must claim the Run and
// finish it. One is a Run with an MCP task or a child still in progress. The other is a Run whose client is executing a
// claimed write; see [runlog.WritesClaimedUntil].
func Cancel(ctx context.Context, store journal.Store, id, by string) error {
	return RequestCancel(ctx, store, id, journal.CancelRequested{By: by})
}

// RequestCancel is like [Cancel], but takes the whole record.
func RequestCancel(ctx context.Context, store journal.Store, id string, request journal.CancelRequested) error {
	// Cancelling can take several appends, and each one wakes the schedulers. If one of them claimed the Run between
	// two appends, the Run would have an owner and could not be finished here. So delay the wake-ups until the end.
	store, release := wakeup.Hold(ctx, store)
	defer release()
	parent, err := cancel(ctx, store, id, request)
	if err == nil && parent != nil {
		_, _ = WakeParent(ctx, store, parent, id, journal.Status(journal.StateAborted)) // the cancellation is recorded even if this fails
	}
	// If the cancelled Run was waiting for a user, as for an approval, each suspended ancestor also lists that wait.
	// Wake the ancestors so that they remove it. An error can be ignored, because a decision on the stale wait would
	// have no effect.
	for child := ParentID(id); err == nil && ParentID(child) != ""; child = ParentID(child) {
		_ = Wake(ctx, store, ParentID(child), child)
	}
	return err
}

// cancel does the work of [Cancel], without waking any ancestor. If the Run is a sub-agent's and cancel has finished
// it, the result is the link to its parent, which the caller may need to wake. Otherwise the result is nil.
func cancel(ctx context.Context, store journal.Store, id string, request journal.CancelRequested) (parent *journal.Parent, err error) {
	hasChildren := false
	finish := func(state *journal.State, now time.Time) []journal.Entry {
		parent = nil
		if state.Owner != "" || state.HasTasks() || runlog.ExpectsResult(state, now) {
			return nil
		}
		parent = state.Started.Parent
		return journal.Settle(state, Cancelled)
	}
	err = write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		hasChildren = state.HasChildren()
		switch {
		case state.Finished != nil:
			return nil, failure.New(failure.KindInvalidArguments, fmt.Sprintf("run %s has already finished (%s)", id, state.Finished.State), errFinished)
		case state.Cancelled != nil && hasChildren:
			return nil, nil
		case state.Cancelled != nil: // as after [Delegation.relayAnswersAndCancel]
			return finish(state, now), nil
		case hasChildren:
			return []journal.Entry{request}, nil
		default:
			return append([]journal.Entry{request}, finish(state, now)...), nil
		}
	})
	if err != nil || !hasChildren {
		return parent, err
	}
	// The Run has unfinished children. Its own cancellation request was stored above, before any child is stopped: in
	// the other order, a crash could leave a running parent whose children were cancelled. Now stop the children, and
	// finish the Run if all of them have finished.
	err = write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		stopped, err := StopChildren(ctx, store, Delegations(state))
		if err != nil || state.Finished != nil || len(stopped.Stopping) > 0 {
			return nil, err
		}
		return finish(state, now), nil
	})
	return parent, err
}

// AnswerAndCancel records a client's answers to a Run's questions and client tool calls, and a cancellation request, in
// one append. The answers thus enter the conversation, but the model gets no further turn. An answer that is late or
// invalid is skipped. If all are skipped, nothing is recorded and the Run is not cancelled.
func AnswerAndCancel(ctx context.Context, store journal.Store, id, by string, answers []approval.Decision) error {
	return write(ctx, store, id, func(state *journal.State, now time.Time) (entries []journal.Entry, _ error) {
		if state.Cancelled != nil {
			return nil, nil
		}
		for _, answer := range answers {
			resumed, err := resumedBy(state, answer, now)
			if err != nil {
				continue
			}
			call := state.Call(resumed.CallID)
			if checkUnclaimed(call, now) == nil && checkAnswer(&resumed, call.Wait, true) == nil {
				entries = append(entries, resumed)
			}
		}
		if len(entries) == 0 {
			return nil, nil
		}
		return append(entries, journal.CancelRequested{By: by, Answered: true}), nil
	})
}
