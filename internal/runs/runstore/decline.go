package runstore

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
)

// WaitsOnlyToConnect reports whether a Run has asked its user to connect servers, and waits for nothing else.
func WaitsOnlyToConnect(run *journal.State) bool {
	if run.Finished != nil || run.Cancelled != nil || run.Wait != nil {
		return false
	}
	waiting := run.Waiting()
	return len(waiting) > 0 && !slices.ContainsFunc(waiting, func(call journal.Call) bool { return !call.Wait.Deniable })
}

// DenialsToConnect returns the entries that deny all waits of a Run, because its user has queued another message instead of
// connecting. It returns none unless [WaitsOnlyToConnect] holds. delegate names the backend that sent the message, if any.
func DenialsToConnect(run *journal.State, delegate string, now time.Time) (denials []journal.Entry) {
	if !WaitsOnlyToConnect(run) {
		return nil
	}
	for _, call := range run.Waiting() {
		denial, err := resumedBy(run, approval.Decision{
			Reason: journal.ReasonApproval,
			CallID: call.CallID,
			By:     sender(&journal.RunStarted{Scope: run.Started.Scope, Delegate: delegate}),
			Caller: run.Started.Scope,
			Why:    "they sent another message instead",
		}, now)
		if err == nil { // otherwise the wait has expired, which ends it too
			denials = append(denials, denial)
		}
	}
	return denials
}

// DeclineToConnect appends the [DenialsToConnect] of the Run id.
func DeclineToConnect(ctx context.Context, store journal.Store, id, delegate string) error {
	return write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		return DenialsToConnect(state, delegate, now), nil
	})
}
