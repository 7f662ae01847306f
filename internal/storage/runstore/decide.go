package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// Decide records a user's decision for a suspended Run: an approval, a denial, or an answer to an input
// request.
func Decide(ctx context.Context, store journal.Store, id string, decision approval.Decision, checks EditChecks) error {
	if decision.By == "" {
		return failure.New(failure.KindInvalidArguments, "a decision needs the name of the user who makes it", nil)
	}
	return write(ctx, store, id, func(state *journal.State, now time.Time) ([]journal.Entry, error) {
		// Pin the sequence number, so that a retried append cannot apply the decision to a request that the
		// Run made in the meantime.
		decision.Seen = cmp.Or(decision.Seen, state.Seq)
		resumed, err := approval.Decide(state, decision, now)
		if expired, late := errors.AsType[*approval.Expired](err); late {
			if state.Owner != "" || state.HasTasks() {
				return nil, err // calls are in flight; the Run's actor abandons it
			}
			return approval.Abandon(state, expired.Wait), err
		}
		if err == nil && len(resumed.Arguments) > 0 {
			err = checks.check(ctx, state, &resumed)
		}
		if err == nil && resumed.Reason == journal.ReasonInput {
			err = checkAnswer(&resumed, state.Call(resumed.CallID).Wait, state.Started.Client == "")
		}
		return []journal.Entry{resumed}, err
	})
}

// checkAnswer validates an answer against a server's input requests. If the user did not approve, the answer
// becomes one that declines every request. If addDefaults is true, it fills in default values; that is not
// done for gateway clients, which apply defaults themselves.
func checkAnswer(resumed *journal.Resumed, wait *journal.Suspended, addDefaults bool) error {
	requests, err := elicitation.Parse(wait.Input.Requests)
	if err != nil {
		return failure.New(failure.KindInternal, fmt.Sprintf("cannot parse the input request of call %s: %v", wait.CallID, err), err)
	}
	if !resumed.Approved {
		resumed.Answer = elicitation.Refusal(requests)
	}
	if err := elicitation.Check(requests, resumed.Answer); err != nil {
		return err
	}
	if addDefaults {
		resumed.Answer = elicitation.WithDefaults(requests, resumed.Answer)
	}
	return nil
}

// Cancel records a cancellation request. If no process owns the Run and it has no MCP task in progress, Cancel
// also finishes the Run as aborted.
func Cancel(ctx context.Context, store journal.Store, id, by string) error {
	return write(ctx, store, id, func(state *journal.State, _ time.Time) ([]journal.Entry, error) {
		switch {
		case state.Finished != nil:
			return nil, failure.New(failure.KindInvalidArguments,
				fmt.Sprintf("run %s has already finished (%s)", id, state.Finished.State), nil)
		case state.Cancelled != nil:
			return nil, nil
		}
		entries := []journal.Entry{journal.CancelRequested{By: by}}
		if state.Owner != "" || state.HasTasks() {
			return entries, nil
		}
		return append(entries, journal.Settle(state, journal.RunFinished{State: journal.StateAborted, Error: &journal.Error{
			Kind: failure.KindCancelled, Message: "the run was cancelled",
		}})...), nil
	})
}

// maxAttempts limits the attempts of a write that conflicts with other appends.
const maxAttempts = 20

// write calls decide with a Run's state and appends the entries that it returns, starting over after a
// conflict. If decide returns both entries and an error, write appends the entries, unless the first is a
// [journal.Resumed], and returns the error.
func write(ctx context.Context, store journal.Store, id string, decide func(*journal.State, time.Time) ([]journal.Entry, error)) error {
	for attempt := 1; ; attempt++ {
		summary, err := Summarize(ctx, store, id)
		if err != nil {
			return err
		}
		state := &summary.State
		now := time.Now().UTC()
		entries, verdict := decide(state, now)
		if len(entries) == 0 || verdict != nil && entries[0].Type() == journal.TypeResumed {
			return verdict
		}
		records := make([]journal.Record, len(entries))
		for i, entry := range entries {
			records[i] = journal.Record{RunID: id, Seq: state.Seq + int64(i) + 1, At: now, Entry: entry}
		}
		err = store.Append(ctx, id, state.Seq, records)
		if _, conflict := errors.AsType[*journal.Conflict](err); conflict && attempt < maxAttempts {
			continue
		}
		if err != nil {
			return Failure(err)
		}
		return verdict
	}
}
