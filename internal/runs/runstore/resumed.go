package runstore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// resumedBy returns the journal entry for a decision. It fails with [*approval.NotWaiting] or [*approval.Expired].
// After the latter, the caller must finish the Run with [Abandon].
func resumedBy(state *journal.State, decision approval.Decision, now time.Time) (journal.Resumed, error) {
	id := state.RunID
	if state.Finished != nil {
		return journal.Resumed{}, notWaiting("run %s has finished (%s) and accepts no more decisions", id, state.Finished.State)
	}
	if expired := state.Expired(now); expired != nil {
		return journal.Resumed{}, &approval.Expired{RunID: id, Wait: *expired}
	}
	call, err := findWaiting(state, decision)
	if err != nil {
		return journal.Resumed{}, err
	}
	if wait := call.Wait; wait.Expired(now) {
		return journal.Resumed{}, notWaiting("the request of the agent %s expired at %s; that agent fails, and run %s continues",
			wait.Origin.Agent, wait.ExpiresAt.UTC().Format(time.RFC3339), id)
	}
	series, err := newSeries(decision, state, call.Wait, now)
	if err != nil {
		return journal.Resumed{}, err
	}
	return journal.Resumed{
		Reason:    call.Wait.Reason,
		CallID:    call.CallID,
		Approved:  decision.Approved,
		By:        decision.By,
		ByTenant:  decision.Caller.Tenant,
		DecidedBy: decision.DecidedBy,
		Decider:   deciderOf(decision, state),
		Seen:      seenOfMessages(decision, state),
		Why:       decision.Why,
		Answer:    decision.Answer,
		Arguments: decision.Arguments,
		Series:    series,
		Context:   decision.Context,
		Typed:     !decision.Relayed && len(decision.Answer) > 0 && call.Wait.Server == "" && !call.Wait.ForClient(),
	}, nil
}

// seenOfMessages returns the decision's [journal.Resumed.Seen].
func seenOfMessages(d approval.Decision, state *journal.State) int64 {
	if d.Reason != journal.ReasonApproval || !d.Approved || state.UnreadSeq == 0 {
		return 0
	}
	return min(d.Seen, state.Seq)
}

// deciderOf returns who has approved or denied a call: the Run's own user, or someone else. It returns "" for any other
// kind of decision.
func deciderOf(d approval.Decision, state *journal.State) journal.Decider {
	if d.Reason != journal.ReasonApproval || state.Started == nil {
		return ""
	}
	user := state.Started.Scope
	isUser := d.Caller == user
	if d.DecidedBy != "" || d.Caller.Tenant == "" {
		// Only a name is known. Commands print a user as "acme/ann", so that spelling counts too.
		name := cmp.Or(d.DecidedBy, d.By)
		isUser = name == user.Principal || name == user.Tenant+"/"+user.Principal
	}
	if isUser {
		return journal.DeciderUser
	}
	return journal.DeciderOther
}

// appliesTo reports whether the decision is of a kind that ends the wait. A request to connect a server is denied in the
// same way as an approval, but only a login accepts it.
func appliesTo(d approval.Decision, wait *journal.Suspended) bool {
	if wait.Deniable {
		return d.Reason == journal.ReasonApproval && !d.Approved
	}
	return wait.Reason == d.Reason
}

// findWaiting returns the waiting call that decision applies to.
func findWaiting(state *journal.State, decision approval.Decision) (journal.Call, error) {
	var waiting []journal.Call
	var names []string
	for _, call := range state.Waiting() {
		if appliesTo(decision, call.Wait) {
			waiting = append(waiting, call)
			names = append(names, fmt.Sprintf("%s (%s)", call.CallID, call.Wait.Name))
		}
	}
	for _, call := range waiting {
		switch {
		case call.CallID != decision.CallID && (decision.CallID != "" || len(waiting) > 1):
		case decision.Seen != 0 && call.WaitSeq > decision.Seen:
			return journal.Call{}, notWaiting("call %s (%s) has a newer request at record %d of run %s; read it first",
				call.CallID, call.Wait.Name, call.WaitSeq, state.RunID)
		default:
			return call, nil
		}
	}
	what := waitkind.Describe(decision.Reason)
	switch call := state.Call(decision.CallID); {
	case decision.CallID == "" && len(waiting) > 1:
		return journal.Call{}, notWaiting("several calls of run %s are waiting for %s; specify a call ID: %s",
			state.RunID, what, strings.Join(names, ", "))
	case decision.CallID == "":
		return journal.Call{}, notWaiting("no call of run %s is waiting for %s", state.RunID, what)
	case call != nil && call.Decision != nil:
		return journal.Call{}, notWaiting("call %s was already %s by %s", call.CallID, decisionVerb(*call.Decision), call.Decision.Who())
	case call != nil && call.Finished != nil:
		return journal.Call{}, notWaiting("call %s has already finished (%s)", call.CallID, call.Finished.Outcome)
	case call == nil && wasRequested(state, decision.CallID):
		return journal.Call{}, notWaiting("call %s belongs to an earlier turn of run %s", decision.CallID, state.RunID)
	case call == nil:
		return journal.Call{}, notWaiting("the run %s has no call %s", state.RunID, decision.CallID)
	default:
		return journal.Call{}, notWaiting("call %s is not waiting for %s", decision.CallID, what)
	}
}

// newSeries returns the series that a decision on a wait starts, or nil if it requests none. The decision must become the
// Run's next record.
func newSeries(d approval.Decision, state *journal.State, wait *journal.Suspended, now time.Time) (*journal.Series, error) {
	if d.Series == nil {
		return nil, nil
	}
	offered := wait.Series
	switch {
	case d.Reason != journal.ReasonApproval || !d.Approved:
		return nil, invalidSeries("only an approval can cover further calls")
	case len(d.Arguments) > 0:
		return nil, invalidSeries("an approval with edited arguments cannot cover further calls")
	case offered == nil:
		return nil, invalidSeries("no series is offered for this call of %s; approve it alone", wait.Name)
	case d.Series.Calls < 0 || d.Series.Calls > offered.Calls:
		return nil, invalidSeries("a series of %s can cover from 1 to %d calls", wait.Name, offered.Calls)
	case d.Series.Seconds < 0 || d.Series.Seconds > offered.Seconds:
		return nil, invalidSeries("a series of %s can last from 1 to %d seconds", wait.Name, offered.Seconds)
	}
	duration := time.Duration(cmp.Or(d.Series.Seconds, offered.Seconds)) * time.Second
	series := &journal.Series{
		ID:         journal.SeriesID(state.RunID, state.Seq+1),
		Name:       wait.Name,
		Calls:      cmp.Or(d.Series.Calls, offered.Calls),
		ExpiresAt:  now.Add(duration).UTC(),
		By:         d.By,
		ByTenant:   d.Caller.Tenant,
		DecidedBy:  d.DecidedBy,
		Decider:    deciderOf(d, state),
		Version:    state.Started.Version,
		Definition: wait.CanonicalDefinition,
	}
	for _, label := range wait.Labels {
		series.Labels = append(series.Labels, label.Name)
	}
	return series, nil
}

func invalidSeries(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, "nothing was decided: "+fmt.Sprintf(format, args...), nil)
}

// wasRequested reports whether the model requested a call with this ID in any turn.
func wasRequested(state *journal.State, id string) bool {
	return slices.ContainsFunc(state.Conversation, func(message model.Message) bool {
		return slices.ContainsFunc(message.ToolCalls, func(call model.ToolCall) bool { return call.ID == id })
	})
}

func decisionVerb(decision journal.Resumed) string {
	switch {
	case decision.Reason == journal.ReasonInput:
		return "answered"
	case decision.Approved:
		return "approved"
	default:
		return "denied"
	}
}

func notWaiting(format string, args ...any) error {
	return &approval.NotWaiting{Message: fmt.Sprintf(format, args...)}
}

// Abandon returns the journal entries that finish a suspended Run whose deadline for a decision has passed.
func Abandon(state *journal.State, expired journal.Suspended) []journal.Entry {
	message := (&approval.Expired{RunID: state.RunID, Wait: expired}).Error()
	return journal.Settle(state, journal.RunFinished{State: journal.StateAbandoned, Error: &journal.Error{
		Kind:    failure.KindDeadlineExceeded,
		Message: message,
	}})
}
