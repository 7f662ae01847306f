package run

import (
	"encoding/json"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// A call of ask_user is recorded like a server's request for input, with one form that has the field "answer". Every
// way to answer a server therefore answers the model too.

// needsInput reports whether a tool's result is input from outside: it is ask_user, or a client's tool.
func (c *callRunner) needsInput(tool offer.Tool) bool {
	return c.spec.AskUser && tool.Server == "" && tool.Name == spec.AskUser || c.isClientTool(tool)
}

// checkQuestion fails for a call that needs input but cannot wait for it.
func (c *callRunner) checkQuestion(call *toolCall) error {
	switch {
	case !c.needsInput(call.route.Tool):
		return nil
	case c.parentOf(call.id) != "":
		return failure.New(failure.KindInputRequiredInProgram, "a program cannot wait for the user: call "+call.route.Tool.Public+" yourself, outside of a program", nil)
	case !c.waits.canWait(journal.ReasonInput):
		return failure.New(failure.KindAccessDenied, "the user cannot be asked, because an in-memory run cannot wait; put the question in your response", nil)
	default:
		return nil
	}
}

// ask suspends a started call that needs input, or records the input as its result.
func (c *callRunner) ask(call *toolCall, now time.Time) []effect {
	if c.isClientTool(call.route.Tool) {
		return c.askClient(call, now)
	}
	if call.input != nil {
		result := "The user declined to answer."
		if answer := gjson.GetBytes(call.input.GetResponses(), "question.content.answer"); answer.Exists() {
			result = answer.Str
		}
		return c.settle(call, now, journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: result})
	}
	field := object{"type": "string", "title": "Answer"}
	if options := gjson.GetBytes(call.route.Arguments, "options"); len(options.Array()) > 0 {
		field["enum"] = json.RawMessage(options.Raw)
	}
	return c.awaitForm(call, "question", gjson.GetBytes(call.route.Arguments, "question").Str, object{"answer": field}, "answer", now)
}

type object = map[string]any

// awaitForm suspends a call until a form with the given key and fields has been answered.
func (c *callRunner) awaitForm(call *toolCall, key, message string, fields object, required string, now time.Time) []effect {
	requests, _ := json.Marshal(object{key: object{"method": elicitation.Method, "params": object{ // the gate has validated the arguments
		"mode": "form", "message": message, "requestedSchema": object{"type": "object", "properties": fields, "required": []string{required}},
	}}})
	wait := c.waits.newWait(journal.ReasonInput, call, "", now)
	wait.Input = &journal.Input{Requests: requests}
	c.table.move(call, phaseRunning)
	c.waits.hold(wait)
	return c.waits.suspend()
}
