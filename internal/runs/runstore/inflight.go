package runstore

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// A Run that starts while another branch has a write in flight, as after a Regenerate, inherits that write as unknown, and its
// model reads that. The write may have returned by the time that the model calls the same tool.

// AwaitEqualInFlight waits, as [AwaitStopped] does, for the inherited write in flight that a call would repeat.
func AwaitEqualInFlight(ctx context.Context, store journal.Store, call gate.Call) {
	entry := gate.EarlierCall(gate.OpenUnknown(call.Lost), call.Tool.Public)
	if entry == nil {
		return
	}
	if equal := gate.FindEqualCall(entry.UnknownWrite, call.Arguments); equal != nil && equal.InFlight {
		AwaitStopped(ctx, store, *equal)
	}
}

// WithRealOutcomes returns call without the inherited writes of its tool whose outcome is known by now. One that has succeeded
// still holds an equal call, because the model has not learned of that success. WithRealOutcomes does not wait.
func WithRealOutcomes(ctx context.Context, store journal.Store, call gate.Call) gate.Call {
	i := slices.IndexFunc(call.Lost, func(entry journal.UnknownWrite) bool { return entry.Name == call.Tool.Public })
	if i < 0 {
		return call
	}
	entry := call.Lost[i]
	calls := entry.EarlierCalls()
	var unknown, made []journal.EarlierCall
	for _, earlier := range calls {
		switch outcomeOfInFlight(ctx, store, earlier) {
		case journal.OutcomeOK:
			earlier.InFlight = false
			earlier.Made = true
			made = append(made, earlier)
		case journal.OutcomeError, journal.OutcomeRefused:
		default:
			unknown = append(unknown, earlier)
		}
	}
	if len(unknown) == len(calls) {
		return call
	}
	call.Lost = slices.Clone(call.Lost)
	call.Lost[i] = entry.WithEarlierCalls(unknown)
	if equal := gate.FindEqualCall(entry.WithEarlierCalls(made), call.Arguments); equal != nil {
		return call.WithEqualLost(*equal)
	}
	return call
}

// outcomeOfInFlight returns the outcome of an open call that was inherited in flight. It returns "" for any other call, if there
// is no outcome yet, or if the call's Run cannot be read.
func outcomeOfInFlight(ctx context.Context, store journal.Store, call journal.EarlierCall) journal.Outcome {
	if !call.InFlight || call.Cleared {
		return ""
	}
	finder := outcomeFinder{call: call}
	outcome, _ := finder.readOn(ctx, store) // the call then stays unknown
	return outcome
}
