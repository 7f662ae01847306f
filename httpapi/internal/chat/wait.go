package chat

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// Wait is something that a suspended Run waits for, such as an approval, an answer or a client tool's result, with the
// IDs under which a chat client knows it.
type Wait struct {
	agentrun.Wait

	ID ID
	// Call is the ID under which the client was sent the call that is waiting. It is zero if there is no such ID, as
	// for the calls of sub-agents and programs. It is also zero for a client tool, whose call has the ID of the wait.
	Call ID
}

// Reply is a client's response to a wait. The wait's kind determines which fields apply.
type Reply struct {
	Wait ID
	// Cancelled denies a call, declines a question or fails a client tool.
	Cancelled bool
	// Approval decodes the reply as a decision on a call that needs approval. It is a function so that decoding happens
	// only if the wait is a pending approval. The same payload could be the answer to a question, or an old reply that
	// the client has resent, and must not cause an error then.
	Approval func() (Approval, error)
	// Answer is the user's answer to a question, in the form that [Wait.AnswerSchema] describes.
	Answer json.RawMessage
	// Result is the output of a client tool or, with Cancelled, its error.
	Result string
}

// Approval is the decision on a call that needs approval.
type Approval struct {
	Approved *bool
	Reason   string
	// DecidedBy is as in [agentrun.Decision].
	DecidedBy string
	// Shown, if set, is the client's copy of the call's arguments. It is used in a protocol that cannot edit a call,
	// where an approval is rejected if the copy has been changed.
	Shown json.RawMessage
	// Arguments, if set, replaces the call's arguments.
	Arguments json.RawMessage
}

// waitsOf returns the pending waits of a Run that concern a chat client. It omits the calls of a backend's functions, so
// a client is never handed one, and has nothing to which it could attach a result.
func (s Service) waitsOf(run *runlog.Summary) (waits []Wait) {
	for _, pending := range s.Waits(run) {
		if runlog.IsClaimable(&run.State, pending.Suspended) {
			continue
		}
		wait := Wait{Wait: pending, ID: ID{Run: run.RunID, Turn: run.Turn, Wait: pending.Seq}}
		position := slices.IndexFunc(run.Calls, func(call journal.Call) bool { return call.CallID == wait.CallID })
		ofOwnModel := position >= 0 && run.Calls[position].ParentCallID == "" && wait.Origin == journal.Origin{}
		if ofOwnModel && !isClientTool(run.ClientContext().Tools, run.Calls[position].Name) {
			wait.Call = ID{Run: run.RunID, Turn: run.Turn, Call: position + 1}
		}
		waits = append(waits, wait)
	}
	return waits
}

// Details returns the [agentrun.Wait] of each wait, which describes it without the IDs that only chat clients use.
func Details(waits []Wait) []agentrun.Wait {
	details := make([]agentrun.Wait, len(waits))
	for i, wait := range waits {
		details[i] = wait.Wait
	}
	return details
}

// isClientTool reports whether name, from a model's call, is that of a tool that the chat client executes. Those have
// the prefix "client__". If the client has offered no tools, such a name may instead belong to an MCP server with the
// alias "client". A backend's function has the prefix too, but a chat client sees it like a tool of a server.
func isClientTool(offered []journal.ClientTool, name string) bool {
	return len(offered) > 0 && toolkind.OfInput("", name) == toolkind.Client && !runlog.ClientTool(offered, name).Claimable
}

// ClientCall returns the call that the client must execute for this wait. Call it only if w.ForClient() is true.
func (w Wait) ClientCall() Call {
	return Call{
		ID:        w.ID,
		Name:      strings.TrimPrefix(w.Name, journal.ClientToolPrefix),
		Arguments: string(w.Arguments),
		ForClient: true,
	}
}

// requests returns the questions of a wait for input. The Run validated them before it suspended.
func (w Wait) requests() []elicitation.Request {
	if w.Input == nil {
		return nil
	}
	requests, _ := elicitation.Parse(w.Input.Requests)
	return requests
}

// AnswerSchema returns the JSON Schema that the user's answer to a question must match. If the wait has one form to
// fill in, it is that form's schema. If it has several, it describes an object with one member for each form.
func (w Wait) AnswerSchema() any {
	forms := map[string]json.RawMessage{}
	requests := w.requests()
	for _, request := range requests {
		params := rawjson.Member(rawjson.Member(w.Input.Requests, request.Key), "params")
		forms[request.Key] = rawjson.Member(params, "requestedSchema")
		if request.URL != nil {
			forms[request.Key] = json.RawMessage(`{"type":"object"}`)
		}
	}
	if len(requests) == 1 {
		return forms[requests[0].Key]
	}
	return map[string]any{"type": "object", "properties": forms, "required": slices.Sorted(maps.Keys(forms))}
}

// answer converts the user's answer, which has the form that [Wait.AnswerSchema] describes, to the JSON that
// psych.Runs.Answer takes. For a form with one field, it also accepts that field's bare value.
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
