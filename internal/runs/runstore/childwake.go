package runstore

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// IsUrgent reports whether a parent should be woken as soon as its child reaches this status. A child that has
// suspended or was aborted may have added or removed a wait, which users see only after the parent has recorded the
// change. A child that has completed or failed is not urgent: the parent can collect its outcome once its siblings have
// finished too.
func IsUrgent(status journal.Status) bool {
	return status != journal.Status(journal.StateCompleted) && status != journal.Status(journal.StateFailed)
}

// WakeParent is called after a child has finished or suspended. If the parent has something to do as a result, it
// appends a [journal.ChildChanged] record to the parent and returns true.
//
// If the status is not urgent (see [IsUrgent]) and a sibling is found to be running, WakeParent does nothing, because
// that sibling will wake the parent later. If a process crashes before it calls WakeParent, the parent's timer wakes it
// instead.
func WakeParent(ctx context.Context, store journal.Store, parent *journal.Parent, childID string, status journal.Status) (woken bool, err error) {
	if !IsUrgent(status) {
		if running, err := hasRunningSibling(ctx, store, parent.RunID, childID); running || err != nil {
			return false, Failure(err)
		}
	}
	err = write(ctx, store, parent.RunID, func(state *journal.State, _ time.Time) ([]journal.Entry, error) {
		call := state.Call(parent.CallID)
		woken = state.Cancelled == nil && call != nil && call.Delegated()
		if woken && state.Resting {
			_, changed, err := CheckChildren(ctx, store, state)
			woken = changed != ""
			if err != nil {
				return nil, Failure(err)
			}
		}
		// If the parent's last record is already a ChildChanged, a second one is not needed. The parent has yet to poll
		// its children in response to the first, and will then see this child too.
		if !woken || state.ChildChangedSeq == state.Seq {
			return nil, nil
		}
		return []journal.Entry{journal.ChildChanged{Child: childID}}, nil
	})
	return woken && err == nil, err
}

func hasRunningSibling(ctx context.Context, store journal.Store, parentID, childID string) (bool, error) {
	n, _ := strconv.Atoi(strings.TrimPrefix(childID, parentID+childSeparator))
	// Check at most 8 siblings on each side, because a query for each of up to 100 children would cost more than waking
	// the parent too early. Later siblings are the likeliest to be running, so check them first.
	const nearby = 8
	for _, step := range []int{1, -1} {
		for sibling := n + step; sibling > 0 && (sibling-n)*step <= nearby; sibling += step {
			found, err := store.Runs(ctx, journal.Query{RunID: ChildID(parentID, sibling), Limit: 1})
			if err != nil || (len(found) > 0 && !found[0].Status.Rests()) {
				return err == nil, err
			}
			if len(found) == 0 {
				break
			}
		}
	}
	return false, nil
}

// Wake appends a [journal.ChildChanged] record to a suspended parent, so that a scheduler resumes it. It does nothing
// if the parent is not suspended.
func Wake(ctx context.Context, store journal.Store, parentID, childID string) error {
	return write(ctx, store, parentID, func(state *journal.State, _ time.Time) ([]journal.Entry, error) {
		if !state.Resting || state.Finished != nil {
			return nil, nil
		}
		return []journal.Entry{journal.ChildChanged{Child: childID}}, nil
	})
}

// WakeIf wakes a Run if wanted returns true for its latest state, and reports whether it did. Any process may then
// continue the Run, as after a decision. The record is a [journal.ChildChanged] that names the Run itself.
func WakeIf(ctx context.Context, store journal.Store, id string, wanted func(*journal.State) bool) (woken bool, err error) {
	err = write(ctx, store, id, func(state *journal.State, _ time.Time) ([]journal.Entry, error) {
		woken = state.Finished == nil && state.Cancelled == nil && wanted(state)
		if !woken {
			return nil, nil
		}
		return []journal.Entry{journal.ChildChanged{Child: id}}, nil
	})
	return woken && err == nil, err
}

// CheckChildren finds out whether a parent that is waiting for its children, or is suspended, needs to execute again.
// If a child has finished or its waits have changed, changed is that child's ID. If the parent has work apart from its
// children, changed is the parent's ID. Otherwise changed is "", and running lists the children that are running.
func CheckChildren(ctx context.Context, store journal.Store, parent *journal.State) (running []string, changed string, err error) {
	hasOwnWork := parent.Wait == nil && slices.ContainsFunc(parent.Calls, hasOtherWork)
	waitsOnlyForChildren := parent.HasChildren() && len(parent.Waiting()) == 0
	if hasOwnWork || (!parent.Resting && !waitsOnlyForChildren) {
		return nil, parent.RunID, nil
	}
	for _, d := range Delegations(parent) {
		found, err := store.Runs(ctx, journal.Query{RunID: d.ID(), Limit: 1})
		if err != nil || len(found) == 0 {
			return nil, d.ID(), err
		}
		if changed, err := d.changed(ctx, store, found[0].Status, parent.Resting); changed || err != nil {
			return nil, d.ID(), err
		}
		if !found[0].Status.Rests() {
			running = append(running, d.ID())
		}
	}
	return running, "", nil
}

// hasOtherWork reports whether a call is unfinished and waits for neither a user nor a sub-agent. An example is a call
// whose MCP task the Run still has to poll.
func hasOtherWork(call journal.Call) bool {
	waitsForChild := call.Delegated() || call.HasChildren()
	waitsForUser := isPending(call) || slices.ContainsFunc(call.Nested, isPending)
	return call.Finished == nil && !waitsForChild && !waitsForUser
}

// changed reports whether a child with the given status has something for its parent to record or do: an outcome, a new
// or withdrawn wait, or a need to be resumed. parentRests is true if the parent is suspended.
func (d Delegation) changed(ctx context.Context, store journal.Store, status journal.Status, parentRests bool) (bool, error) {
	showsWait := slices.ContainsFunc(d.shown(), isPending)
	switch {
	case status.Ended():
		// The child has finished. If the parent is suspended, it cannot start its next turn before a user has decided,
		// so recording the child's outcome can wait until then. It cannot wait if the parent still lists a wait of this
		// child, or if the call came from a model-written program, which can continue now.
		return !parentRests || showsWait || d.Call.ParentCallID != "", nil
	case !status.Rests() && !showsWait:
		return false, nil
	}
	report, err := d.read(ctx, store, runlog.Summary{})
	isNew := func(wait journal.Suspended) bool { return d.showing(wait.Origin) == nil }
	return report.Outcome != nil || report.NeedsResume || len(report.Withdrawn) > 0 || slices.ContainsFunc(report.Waits, isNew), err
}
