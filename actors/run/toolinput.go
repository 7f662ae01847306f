package run

import (
	"encoding/json"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/offer"
)

type object = map[string]any

// inputTool defines a kind of tool whose result comes from the Run's caller, such as ask_user. The Run records a call
// of it as if an MCP server had requested input with one form (elicitation). Every API that can answer a server's
// request can therefore answer such a tool too.
type inputTool struct {
	// key identifies the form in the request and in the response, and required names the field that must be filled in.
	key, required string
	// form returns the message to show for a call, and the JSON Schema of each of the form's fields by name. The gate
	// has already validated the call's arguments.
	form func(route offer.Route) (message string, fields object)
	// outcome converts the values that the caller entered in the form to the call's outcome. If the caller declined,
	// content.Exists() is false.
	outcome func(content gjson.Result) journal.ToolCallFinished
}

func (t inputTool) executor() executor {
	return executor{admit: admitInput, execute: t.execute, answered: t.answered}
}

// answered converts the caller's response to the form into the outcome of the call. responses is a JSON object that
// holds that response under t.key.
func (t inputTool) answered(responses []byte) journal.ToolCallFinished {
	return t.outcome(gjson.GetBytes(responses, t.key+".content"))
}

// answeredOutcome returns the outcome of a call of an [inputTool], such as ask_user, if the caller's answer is already
// recorded. For any other call, ok is false.
func (m *machine) answeredOutcome(logged *journal.Call) (finished journal.ToolCallFinished, ok bool) {
	if logged == nil || logged.Started == nil || logged.Decision == nil || logged.Decision.Reason != journal.ReasonInput {
		return finished, false
	}
	answered := m.executorOf(logged.Started).answered
	if answered == nil {
		return finished, false
	}
	if logged.Decision.Unknown {
		answered = unknownClientOutcome
	}
	finished = answered(logged.Decision.Answer)
	if logged.Decision.Rule != "" {
		finished = deniedClientOutcome(*logged.Decision)
	}
	finished.CallID = logged.CallID
	finished.Name = logged.Started.Name
	return withOmissionWarning(finished, *logged.Decision), true
}

// withAnswers corrects the entries that end a Run, which give each unfinished call a generic outcome. If the caller has
// already supplied a call's result, that call gets the real result instead. For example, the result of a client tool
// may have been recorded just before the Run was cancelled.
func (m *machine) withAnswers(entries []journal.Entry) []journal.Entry {
	for i, entry := range entries {
		if settled, ok := entry.(journal.ToolCallFinished); ok {
			if finished, ok := m.answeredOutcome(m.log.Call(settled.CallID)); ok {
				entries[i] = finished
			}
		}
	}
	return entries
}

// admitInput rejects a call of an [inputTool] if it could not wait for the caller's answer, as when a program made the
// call or the Run is in-memory.
func admitInput(c *callRunner, call *toolCall) error {
	switch {
	case c.parentOf(call.id) != "":
		return failure.New(failure.KindInputRequiredInProgram, "a program cannot wait for the user: call "+call.route.Tool.Public+" yourself, outside of a program", nil)
	case !c.waits.canWait(journal.ReasonInput):
		return failure.New(failure.KindAccessDenied, "the user cannot be asked, because an in-memory run cannot wait; put the question in your response", nil)
	default:
		return nil
	}
}

// execute suspends the call until its form is answered, or records the answer as its outcome.
func (t inputTool) execute(c *callRunner, call *toolCall, now time.Time) {
	if call.input != nil {
		c.settle(call, now, t.answered(call.input.GetResponses()))
		return
	}
	message, fields := t.form(call.route)
	requests, _ := json.Marshal(object{t.key: object{"method": elicitation.Method, "params": object{ // it has only valid JSON
		"mode":            "form",
		"message":         message,
		"requestedSchema": object{"type": "object", "properties": fields, "required": []string{t.required}},
	}}})
	wait := c.waits.newWait(journal.ReasonInput, call, "", now)
	wait.Input = &journal.Input{Requests: requests}
	c.waits.hold(wait)
}
