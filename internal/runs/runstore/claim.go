package runstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// Several processes of an application may follow one Run, and each of them sees when the model calls a client tool,
// which is a function in that application. A process must claim the call before it executes the function. A claim is a
// record in the Run's journal. If two processes claim a call concurrently, one of the appends conflicts, even on
// different nodes. Deleting the Run deletes its claims.

// maxClaims limits how many times one call can be claimed or have its claim renewed, because each time adds a record.
const maxClaims = 2000

// Claimant identifies a process that executes a call of a client's tool.
type Claimant struct {
	CallID string
	// ID is a name that the claiming process has chosen for itself. By names the authenticated caller that sent the
	// claim.
	ID, By string
	// Checks holds the gate, and states whether that caller is a delegate.
	Checks DecisionChecks
}

// Result is what a process reports about a call that it has executed.
type Result struct {
	Outcome journal.Outcome `json:"outcome"`
	// Text is the result, the error, or why the outcome is unknown.
	Text string `json:"text"`
	// Omitted is set if the function returned a value that the process could not send, or only in part. The Run then
	// gets a warning.
	Omitted bool `json:"omitted"`
}

// Claim gives a claimant the exclusive right to execute a client tool call of the Run id, for the duration lease, or
// renews that right. It returns the entry with which the Run waits for the call's result, and the time at which the
// claim expires.
//
// A claimant may renew an expired claim, as long as no other process has claimed the call and it has no result. Another
// process may take over an expired claim only if the tool is read-only. For any other tool, its attempt fails and
// records the call's outcome as unknown.
//
// A new claimant must wait for the call's turn, which may block this function for a few seconds; see claimorder.go. The rules
// may have changed while the call waited, so that claimant also takes the call through the gate again. If the gate no longer
// lets it pass, or it is a stale write, the attempt fails and the call is refused. A renewal is not checked, because the
// function is running.
func Claim(ctx context.Context, store journal.Store, id string, claimant Claimant, lease time.Duration) (wait journal.Suspended, until time.Time, _ error) {
	arrivedAt := time.Now()
	for {
		attempt := claimAttempt{Claimant: claimant, store: store, lease: lease, waited: time.Since(arrivedAt)}
		err := write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
			return attempt.decide(ctx, state, now)
		})
		err = cmp.Or(err, attempt.rejection)
		if !errors.Is(err, errTryAgain) {
			return attempt.wait, attempt.until, err
		}
		if err := backoff.Sleep(ctx, turnPoll(attempt.waited)); err != nil {
			return journal.Suspended{}, time.Time{}, Failure(err)
		}
	}
}

// claimAttempt is one attempt of [Claim].
type claimAttempt struct {
	Claimant

	store journal.Store
	// lease is the requested duration, and waited is how long the claim has waited for its turn.
	lease, waited time.Duration

	// wait and until are the results of [Claim].
	wait  journal.Suspended
	until time.Time
	// rejection is set if the attempt appends something other than the claim. It is the attempt's error once that is stored.
	rejection error
}

// decide returns the entries to append for the attempt.
func (a *claimAttempt) decide(ctx context.Context, state *journal.State, now time.Time) ([]journal.Entry, error) {
	a.rejection = nil
	call, err := findClaimable(state, a.Claimant, now)
	if err != nil {
		return nil, err
	}
	if state.Cancelled != nil { // a claimant learns of the cancellation when it renews its claim
		return nil, notClaimable("run %s is being cancelled", state.RunID)
	}
	a.wait = *call.Wait
	a.until = now.Add(a.lease)
	switch held := call.Claim; {
	case held == nil:
	case held.Claimant == a.ID && a.until.Sub(held.ExpiresAt) < a.lease/4: // a repeated request, or an early renewal
		a.until = held.ExpiresAt
		return nil, nil
	case held.Claimant == a.ID:
		return a.grant(call)
	case now.Before(held.ExpiresAt):
		return nil, notClaimant("another process has claimed call %s until %s", call.CallID, held.ExpiresAt.Format(time.RFC3339))
	case runlog.IsWrite(a.wait):
		a.rejection = notClaimable("the claim on call %s has expired, so its outcome is unknown and it cannot be executed again", call.CallID)
		return []journal.Entry{lostResult(*call)}, nil
	}
	// The process that has lost a write could still renew its claim, and overlap with this call. So end that write first.
	if lost := lostResults(state, now); len(lost) > 0 && ordersCalls(state) {
		a.rejection = errTryAgain
		return lost, nil
	}
	if err := checkTurn(state, call, a.waited, now); err != nil {
		return nil, err
	}
	decision, err := a.recheck(ctx, a.store, state, call, now)
	if err != nil {
		return nil, err
	}
	if decision.Err == nil {
		return a.grant(call)
	}
	a.rejection = notClaimable("call %s is refused: %v", call.CallID, decision.Err)
	return []journal.Entry{deniedResult(call.CallID, decision)}, nil
}

func (a *claimAttempt) grant(call *journal.Call) ([]journal.Entry, error) {
	if call.Claims >= maxClaims {
		return nil, failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("call %s has been claimed or renewed %d times; use longer leases", call.CallID, maxClaims), errcode.QuotaFull)
	}
	return []journal.Entry{journal.CallClaimed{CallID: call.CallID, Claimant: a.ID, By: a.By, ExpiresAt: a.until}}, nil
}

// ReturnResult records the result of a call that the claimant has executed. It fails unless that claimant made the
// latest claim on the call. A cancelled Run accepts the result until it has finished.
func ReturnResult(ctx context.Context, store journal.Store, id string, claimant Claimant, result Result) error {
	return write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		call, err := findClaimable(state, claimant, now)
		if err != nil {
			return nil, err
		}
		if call.Claim == nil || call.Claim.Claimant != claimant.ID {
			return nil, notClaimant("only the process that has claimed call %s may return its result", call.CallID)
		}
		return []journal.Entry{ResultEntry(claimant, result)}, nil
	})
}

// ReturnUnknown records that a call of a client's tool may or may not have taken effect. It needs no claim, because an
// evaluation replays such an outcome without executing anything.
func ReturnUnknown(ctx context.Context, store journal.Store, id, callID, by, why string) error {
	return write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		resumed, err := resumedBy(state, approval.Decision{Reason: journal.ReasonInput, CallID: callID}, now)
		if err != nil {
			return nil, err
		}
		if err := checkUnclaimed(state.Call(resumed.CallID), now); err != nil {
			return nil, err
		}
		return []journal.Entry{ResultEntry(Claimant{CallID: resumed.CallID, By: by}, Result{Outcome: journal.OutcomeUnknown, Text: why})}, nil
	})
}

// ResultEntry returns the entry that [ReturnResult] records. A Run waits for a client tool's result as if it were a
// form for the user, so the entry holds the result as the answer to a form with the fields "text" and "failed". The
// field "omitted" appears only if it is true. An older release ignores it, and merely records no warning.
func ResultEntry(claimant Claimant, result Result) journal.Resumed {
	type object = map[string]any
	content := object{"text": result.Text, "failed": result.Outcome != journal.OutcomeOK}
	if result.Omitted {
		content["omitted"] = true
	}
	answer, _ := json.Marshal(object{"result": object{"action": "accept", "content": content}}) // it has only strings and booleans
	return journal.Resumed{
		Reason:   journal.ReasonInput,
		CallID:   claimant.CallID,
		Approved: true,
		By:       claimant.By,
		Answer:   answer,
		Claimant: claimant.ID,
		Unknown:  result.Outcome == journal.OutcomeUnknown,
	}
}

// ExpireClaims records an unknown outcome for each client tool call that is not read-only and whose claim has expired.
// The process that claimed it may have executed it before it died. The Run can then continue.
func ExpireClaims(ctx context.Context, store journal.Store, id string) error {
	return write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		if state.Finished != nil || state.Cancelled != nil {
			return nil, nil
		}
		return lostResults(state, now), nil
	})
}

func lostResults(state *journal.State, now time.Time) (entries []journal.Entry) {
	for _, call := range runlog.LostWrites(state, now) {
		entries = append(entries, lostResult(call))
	}
	return entries
}

func lostResult(call journal.Call) journal.Resumed {
	claimant := Claimant{CallID: call.CallID, ID: call.Claim.Claimant, By: "runtime"}
	return ResultEntry(claimant, Result{Outcome: journal.OutcomeUnknown, Text: "the process that executed the call stopped renewing its claim"})
}

// deniedResult returns the entry that ends the wait of a call that the gate has denied. The Run records the call as
// refused. An older release does not know the field Rule, and takes the entry for the error of the tool.
func deniedResult(callID string, decision gate.Decision) journal.Resumed {
	entry := ResultEntry(Claimant{CallID: callID, By: "runtime"}, Result{Outcome: journal.OutcomeError, Text: decision.Err.Error()})
	entry.Approved = false
	entry.Why = decision.Err.Error()
	entry.Rule = decision.Rule
	return entry
}

// findClaimable returns the claimant's call, if it is waiting for the result of a client tool that this claimant may
// claim. Otherwise it returns an error that states why the call cannot be claimed.
func findClaimable(state *journal.State, claimant Claimant, now time.Time) (*journal.Call, error) {
	callID := claimant.CallID
	if _, err := resumedBy(state, approval.Decision{Reason: journal.ReasonInput, CallID: callID}, now); err != nil {
		return nil, err
	}
	call := state.Call(callID)
	if call == nil || !runlog.IsClaimable(state, *call.Wait) {
		return nil, invalid("call %s cannot be claimed, because its tool is not among the tools of a start or a message", callID)
	}
	return call, claimant.Checks.checkCaller(state, *call.Wait)
}

// checkUnclaimed returns an error if a call cannot be answered through [Decide] because a process has claimed it. That
// is so while the claim is valid, and also after it has expired unless the tool is read-only.
func checkUnclaimed(call *journal.Call, now time.Time) error {
	if call.Claim != nil && (runlog.IsWrite(*call.Wait) || now.Before(call.Claim.ExpiresAt)) {
		return notClaimant("a process has claimed call %s, and only that process may return its result", call.CallID)
	}
	return nil
}

func notClaimable(format string, arguments ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, arguments...), errcode.NotWaiting)
}

func notClaimant(format string, arguments ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, arguments...), errcode.NotClaimant)
}
