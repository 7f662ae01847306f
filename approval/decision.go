package approval

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// Decision is a user's response to a suspended Run.
type Decision struct {
	// Reason is why the call is suspended, such as for approval or for input. The decision applies only to a
	// call that is suspended for this reason.
	Reason journal.Reason
	// CallID identifies the call. It may be empty if exactly one call is waiting.
	CallID string
	// Seen is the sequence number of the last journal record that the user has read. The decision does not
	// apply to requests recorded after it, and an approved write is not sent if a message follows it. 0 stands for the latest record.
	Seen int64
	// By names the user.
	By string
	// Caller is the Scope of By, if it is known. It shows whether the Run's own user has decided. If it is empty, the
	// name in By is compared with the Run's principal instead.
	Caller messages.Scope
	// DecidedBy is the person for whom By, a backend, claims to approve or deny the call. It may be empty.
	DecidedBy string
	// Approved allows the call; false denies it.
	Approved bool
	// Why is an optional reason for a denial, which is shown to the model.
	Why string
	// Answer is the input that a server asked for.
	Answer json.RawMessage
	// Arguments, if set, replaces the arguments of the approved call.
	Arguments json.RawMessage
	// Series, if set, makes the approval cover the tool's next calls too. A zero limit is the one that the wait offers.
	Series *journal.SeriesLimits
	// Context, if set, replaces the instructions and tools of the Run's caller from the next turn.
	Context *journal.ClientContext
	// Relayed means that Answer came over A2A or MCP, so that its values are not trusted.
	Relayed bool
}

// Decide returns the journal record for a decision. It fails with [*NotWaiting] or [*Expired]. After
// [*Expired], the caller must finish the Run with [Abandon].
func Decide(state *journal.State, decision Decision, now time.Time) (journal.Resumed, error) {
	id := state.RunID
	if state.Finished != nil {
		return journal.Resumed{}, notWaiting("run %s has finished (%s) and accepts no more decisions", id, state.Finished.State)
	}
	if expired := state.Expired(now); expired != nil {
		return journal.Resumed{}, &Expired{RunID: id, Wait: *expired}
	}
	call, err := find(state, decision)
	if err != nil {
		return journal.Resumed{}, err
	}
	if wait := call.Wait; wait.Expired(now) {
		return journal.Resumed{}, notWaiting("the request of the agent %s expired at %s; that agent fails, and run %s continues",
			wait.Origin.Agent, wait.ExpiresAt.UTC().Format(time.RFC3339), id)
	}
	series, err := decision.newSeries(state, call.Wait, now)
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
		Decider:   decision.decider(state),
		Seen:      decision.seenOfMessages(state),
		Why:       decision.Why,
		Answer:    decision.Answer,
		Arguments: decision.Arguments,
		Series:    series,
		Context:   decision.Context,
		Typed:     !decision.Relayed && len(decision.Answer) > 0 && call.Wait.Server == "" && !call.Wait.ForClient(),
	}, nil
}

// seenOfMessages returns the decision's [journal.Resumed.Seen].
func (d Decision) seenOfMessages(state *journal.State) int64 {
	if d.Reason != journal.ReasonApproval || !d.Approved || state.UnreadSeq == 0 {
		return 0
	}
	return min(cmp.Or(d.Seen, state.Seq), state.Seq)
}

// decider returns who has approved or denied a call: the Run's own user, or someone else. It returns "" for any other
// kind of decision.
func (d Decision) decider(state *journal.State) journal.Decider {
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
func (d Decision) appliesTo(wait *journal.Suspended) bool {
	if wait.Deniable {
		return d.Reason == journal.ReasonApproval && !d.Approved
	}
	return wait.Reason == d.Reason
}

// find returns the waiting call that decision applies to.
func find(state *journal.State, decision Decision) (journal.Call, error) {
	var waiting []journal.Call
	var names []string
	for _, call := range state.Waiting() {
		if decision.appliesTo(call.Wait) {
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
	what := describeReason(decision.Reason)
	switch call := state.Call(decision.CallID); {
	case decision.CallID == "" && len(waiting) > 1:
		return journal.Call{}, notWaiting("several calls of run %s are waiting for %s; specify a call ID: %s",
			state.RunID, what, strings.Join(names, ", "))
	case decision.CallID == "":
		return journal.Call{}, notWaiting("no call of run %s is waiting for %s", state.RunID, what)
	case call != nil && call.Decision != nil:
		return journal.Call{}, notWaiting("call %s was already %s by %s", call.CallID, verb(*call.Decision), call.Decision.Who())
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

// wasRequested reports whether the model requested a call with this ID in any turn.
func wasRequested(state *journal.State, id string) bool {
	return slices.ContainsFunc(state.Conversation, func(message model.Message) bool {
		return slices.ContainsFunc(message.ToolCalls, func(call model.ToolCall) bool { return call.ID == id })
	})
}

func describeReason(reason journal.Reason) string {
	switch reason {
	case journal.ReasonApproval:
		return "an approval"
	case journal.ReasonInput:
		return "input"
	default:
		return string(reason)
	}
}

func verb(decision journal.Resumed) string {
	switch {
	case decision.Reason == journal.ReasonInput:
		return "answered"
	case decision.Approved:
		return "approved"
	default:
		return "denied"
	}
}

// NotWaiting means that no pending request matches a decision. Its kind is
// [failure.KindInvalidArguments].
type NotWaiting struct{ message string }

func notWaiting(format string, args ...any) error { return &NotWaiting{fmt.Sprintf(format, args...)} }

func (n *NotWaiting) Error() string { return n.message }

// Kind returns [failure.KindInvalidArguments].
func (n *NotWaiting) Kind() failure.Kind { return failure.KindInvalidArguments }

// Unwrap returns nil.
func (n *NotWaiting) Unwrap() error { return nil }

// Expired means that a decision arrived after the suspended Run's deadline for it.
type Expired struct {
	RunID string
	Wait  journal.Suspended
}

func (e *Expired) Error() string {
	return fmt.Sprintf("run %s is abandoned: its wait for %s expired at %s",
		e.RunID, describeReason(e.Wait.Reason), e.Wait.ExpiresAt.UTC().Format(time.RFC3339))
}

// Kind returns [failure.KindDeadlineExceeded].
func (e *Expired) Kind() failure.Kind { return failure.KindDeadlineExceeded }

// Unwrap returns nil.
func (e *Expired) Unwrap() error { return nil }

// Abandon returns the journal entries that finish a suspended Run whose deadline for a decision has passed.
func Abandon(state *journal.State, expired journal.Suspended) []journal.Entry {
	message := (&Expired{RunID: state.RunID, Wait: expired}).Error()
	return journal.Settle(state, journal.RunFinished{State: journal.StateAbandoned, Error: &journal.Error{
		Kind:    failure.KindDeadlineExceeded,
		Message: message,
	}})
}
