package callcheck

import (
	"context"
	"encoding/json"
	"time"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// A write that is in flight when its Run is cancelled may still succeed. Its user believes that it was stopped, and a chat
// without a thread would not tell the next model about it. Such a write therefore leaves the same note as a lost one. The
// note is stored with the cancellation, so that an immediate repeat finds it, and gets the write's outcome when the Run ends.

// isStop reports whether a record cancels a Run, or ends a cancelled one.
func isStop(record journal.Record) bool {
	end, _ := record.Entry.(journal.RunFinished)
	return end.State == journal.StateAborted || record.Entry.Type() == journal.TypeCancelRequested
}

// noteStoppedWrites updates the notes of a Run's writes for its latest record, for which [isStop] is true. It ignores errors,
// because they must not prevent a cancellation.
func (o Outcomes) noteStoppedWrites(ctx context.Context, run *runlog.Summary, at time.Time) {
	if run.Cancelled == nil {
		return
	}
	for _, call := range run.All() {
		if !isDeclaredWrite(&call) {
			continue
		}
		isInFlight := call.Finished == nil && call.Wait == nil && !call.Unsent
		finishedAfterStop := call.Finished != nil && !call.FinishedAt.Before(run.CancelledAt)
		if isInFlight || (finishedAfterStop && run.Finished != nil) {
			_ = o.noteStoppedWrite(ctx, &run.State, &call, at)
		}
	}
}

// isDeclaredWrite reports whether a call has started, and its tool is known to write. A client's tool is not, and neither is a
// server's without annotations: either may be a lookup that its author has not marked.
func isDeclaredWrite(call *journal.Call) bool {
	started := call.Started
	if started == nil || started.Unannotated || started.Atomic || toolkind.OfInput(started.Server, started.Name) == toolkind.Client {
		return false
	}
	_, isWrite := (&journal.Call{Started: started}).Write() // whatever its outcome is
	return isWrite
}

// noteStoppedWrite stores, completes or deletes the note of one stopped write.
func (o Outcomes) noteStoppedWrite(ctx context.Context, run *journal.State, call *journal.Call, at time.Time) error {
	note := newNote(run, call, at)
	if call.Finished != nil && call.Finished.Outcome == journal.OutcomeOK {
		note.Made = true
		return o.storeNote(ctx, run, call, note)
	}
	name := inventory.LostWriteName(call.Started.Name, call.Started.Arguments)
	stored, err := o.Notes.Note(ctx, run.Started.Scope, name)
	if err != nil {
		return err
	}
	// The note of another equal call must stay, because it still applies if this one fails.
	var noted journal.EarlierCall
	isOwn := json.Unmarshal(stored, &noted) == nil && noted.Is(note)
	switch {
	case call.Finished == nil && stored == nil:
		note.InFlight = true
		return o.storeNote(ctx, run, call, note)
	case call.Finished != nil && call.Finished.Outcome != journal.OutcomeUnknown && isOwn:
		return o.Notes.DeleteNote(ctx, run.Started.Scope, name)
	default:
		return nil
	}
}

// awaitStopped completes the note of a write that was still in flight. A user often repeats a request right after Stop. The
// repeat then waits for the write's outcome, which determines whether it is held and what its approver reads.
func (c Checker) awaitStopped(ctx context.Context, noted journal.EarlierCall) (_ journal.EarlierCall, hasFailed bool) {
	if !noted.InFlight {
		return noted, false
	}
	outcome := runstore.AwaitStopped(ctx, c.Journal.Shared(), noted)
	noted.InFlight = false
	noted.Made = outcome == journal.OutcomeOK
	return noted, outcome == journal.OutcomeError || outcome == journal.OutcomeRefused
}
