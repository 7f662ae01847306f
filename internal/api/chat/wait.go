package chat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// Wait is something that a suspended Run needs.
type Wait struct {
	journal.Suspended

	ID ID
	// Call is the announced call that waits. It is zero if the client has not been sent that call, which is so for
	// client tools and for the calls of sub-agents and programs.
	Call ID
	// spec is the name of the Run's Spec.
	spec string
}

// Reply is a client's response to a wait. The wait's reason determines which fields apply.
type Reply struct {
	Wait ID
	// Cancelled denies a call, declines a question or fails a client tool.
	Cancelled bool
	// Approval is the decision on a call.
	Approval *Approval
	// Answer matches [Wait.AnswerSchema].
	Answer json.RawMessage
	// Result is the output of a client tool or, with Cancelled, its error.
	Result string
}

// Approval is the decision on a call that needs approval.
type Approval struct {
	Approved bool
	Reason   string
	// Arguments, if set, replaces the call's arguments.
	Arguments json.RawMessage
}

// waitsOf returns the pending waits of a Run.
func waitsOf(run *runlog.Summary) (waits []Wait) {
	state, spec := &run.State, run.Started.Spec
	if state.Wait != nil {
		waits = append(waits, Wait{Suspended: *state.Wait, ID: ID{Run: state.RunID, Turn: state.Turn, Wait: state.Seq}, spec: spec})
	}
	for _, call := range state.Waiting() {
		wait := Wait{Suspended: *call.Wait, ID: ID{Run: state.RunID, Turn: state.Turn, Wait: call.WaitSeq}, spec: spec}
		if call.ParentCallID == "" && wait.Origin == (journal.Origin{}) && !isClientTool(call.Name) {
			position := slices.IndexFunc(state.Calls, func(other journal.Call) bool { return other.CallID == call.CallID })
			wait.Call = ID{Run: state.RunID, Turn: state.Turn, Call: position + 1}
		}
		waits = append(waits, wait)
	}
	return waits
}

func isClientTool(name string) bool { return strings.HasPrefix(name, journal.ClientToolPrefix) }

// ClientCall returns the call that the client must execute. It is valid if ForClient is true.
func (w Wait) ClientCall() Call {
	return Call{ID: w.ID, Name: strings.TrimPrefix(w.Name, journal.ClientToolPrefix), Arguments: string(w.Arguments), ForClient: true}
}

// Message describes the wait to the user.
func (w Wait) Message() string {
	switch w.Reason {
	case journal.ReasonApproval:
		return fmt.Sprintf("The call of %s with %s needs approval.", visible.Line(w.Name), visible.Arguments(w.Arguments))
	case journal.ReasonAuthorization:
		return fmt.Sprintf("The server %s needs your authorization. POST /v1/specs/%s/servers/%[1]s/authorize returns the link.", w.Server, w.spec)
	}
	var lines []string
	for _, request := range w.requests() {
		if lines = append(lines, visible.Lines(request.Message)); request.URL != nil {
			lines = append(lines, request.URL.String())
		}
	}
	return strings.Join(lines, "\n")
}

// requests returns the questions of a wait for input. The Run validated them before it suspended.
func (w Wait) requests() []elicitation.Request {
	if w.Input == nil {
		return nil
	}
	requests, _ := elicitation.Parse(w.Input.Requests)
	return requests
}

// AnswerSchema returns the JSON Schema of the answer to a wait for input. It is that of the form, or, if there are
// several forms, of an object with a member for each.
func (w Wait) AnswerSchema() any {
	forms := map[string]json.RawMessage{}
	requests := w.requests()
	for _, request := range requests {
		params := rawjson.Member(rawjson.Member(w.Input.Requests, request.Key), "params")
		if forms[request.Key] = rawjson.Member(params, "requestedSchema"); request.URL != nil {
			forms[request.Key] = json.RawMessage(`{"type":"object"}`)
		}
	}
	if len(requests) == 1 {
		return forms[requests[0].Key]
	}
	return map[string]any{"type": "object", "properties": forms, "required": slices.Sorted(maps.Keys(forms))}
}

// answer converts a value of [Wait.AnswerSchema] to the answer that [psych.Runs.Answer] takes. For a form with one
// field, it also accepts that field's bare value.
func (w Wait) answer(value json.RawMessage) (json.RawMessage, error) {
	type response struct {
		Action  string `json:"action"`
		Content any    `json:"content,omitempty"`
	}
	responses := map[string]response{}
	requests := w.requests()
	for _, request := range requests {
		content := value
		if len(requests) > 1 {
			content = rawjson.Member(value, request.Key)
		}
		accepted := response{Action: "accept"}
		switch {
		case request.URL != nil:
		case rawjson.Absent(content):
			accepted.Content = struct{}{}
		case !rawjson.IsObject(content) && len(request.Fields) == 1:
			accepted.Content = map[string]json.RawMessage{request.Fields[0].Name: content}
		default:
			accepted.Content = content
		}
		responses[request.Key] = accepted
	}
	return json.Marshal(responses)
}

// reply applies the replies that concern pending waits of a Run. It checks the caller's role before it applies any.
func (s Service) reply(ctx context.Context, run string, replies []Reply) error {
	if len(replies) == 0 {
		return nil
	}
	summary, err := runstore.Summarize(ctx, s.Runtime.Runs().Store(), run)
	if err != nil {
		return err
	}
	latest := map[ID]Reply{}
	for _, reply := range replies {
		if reply.Wait.Run != run {
			return &UnknownRun{reply.Wait.Run}
		}
		latest[reply.Wait] = reply
	}
	waits := slices.DeleteFunc(waitsOf(summary), func(wait Wait) bool { return latest[wait.ID].Wait != wait.ID })
	for _, wait := range waits {
		switch reply := latest[wait.ID]; {
		case wait.Reason != journal.ReasonApproval, reply.Cancelled:
		case reply.Approval == nil:
			return Invalid(`the response to %s must have "approved": true or false`, wait.ID)
		case reply.Approval.Approved && !s.Caller.Approves(summary.Started.Scope):
			return failure.New(failure.KindAccessDenied, "only an approver may approve a call; run "+run+" continues to wait for one", nil)
		}
	}
	for _, wait := range waits {
		err := s.decide(ctx, wait, latest[wait.ID])
		_, decided := errors.AsType[*approval.NotWaiting](err)
		_, expired := errors.AsType[*approval.Expired](err)
		if err != nil && !decided && !expired { // in those two cases, the stream reports the outcome
			return err
		}
	}
	return nil
}

func (s Service) decide(ctx context.Context, wait Wait, reply Reply) error {
	runs, run, by, seen := s.Runtime.Runs(), wait.ID.Run, s.Caller.Name(), psych.Seen(wait.ID.Wait)
	switch {
	case wait.ForClient():
		return conversation.Of(s.Runtime).ReturnResult(ctx, run, wait.CallID, by, reply.Result, reply.Cancelled)
	case wait.Reason == journal.ReasonAuthorization && reply.Cancelled:
		return s.Cancel(ctx, run)
	case wait.Reason == journal.ReasonAuthorization: // the user authorizes in a browser
		return nil
	case wait.Reason == journal.ReasonInput && reply.Cancelled:
		return runs.Decline(ctx, run, wait.CallID, by, seen)
	case wait.Reason == journal.ReasonInput:
		answer, err := wait.answer(reply.Answer)
		if err != nil {
			return err
		}
		return runs.Answer(ctx, run, wait.CallID, by, answer, seen)
	case reply.Cancelled:
		return runs.Deny(ctx, run, wait.CallID, by, "", seen)
	case reply.Approval.Approved:
		return runs.Approve(ctx, run, wait.CallID, by, seen, psych.WithArguments(reply.Approval.Arguments))
	default:
		return runs.Deny(ctx, run, wait.CallID, by, reply.Approval.Reason, seen)
	}
}
