package run

import (
	"encoding/json"
	"time"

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
	// describe returns the message to show for a call, and the JSON Schema of each of the form's fields by name. The
	// gate has already validated the call's arguments.
	describe func(route offer.Route) (message string, fields object)
}

func (t inputTool) executor() executor {
	return executor{admit: admitInput, execute: t.execute}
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
	if finished, ok := c.log.Call(call.id).AnsweredOutcome(); ok {
		c.settle(call, now, finished)
		return
	}
	message, fields := t.describe(call.route)
	requests, _ := json.Marshal(object{t.key: object{"method": elicitation.Method, "params": object{ // it has only valid JSON
		"mode":            "form",
		"message":         message,
		"requestedSchema": object{"type": "object", "properties": fields, "required": []string{t.required}},
	}}})
	wait := c.waits.newWait(journal.ReasonInput, call, "", now)
	wait.Input = &journal.Input{Requests: requests}
	c.waits.hold(wait)
}
