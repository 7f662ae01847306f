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

// isQuestion reports whether a tool is ask_user.
func (c *callRunner) isQuestion(tool offer.Tool) bool {
	return c.spec.AskUser && tool.Server == "" && tool.Name == spec.AskUser
}

// checkQuestion fails for a call of ask_user that cannot wait for its answer.
func (c *callRunner) checkQuestion(call *toolCall) error {
	switch {
	case !c.isQuestion(call.route.Tool):
		return nil
	case c.parentOf(call.id) != "":
		return failure.New(failure.KindInputRequiredInProgram, "a program cannot wait for the user: call ask_user yourself, outside of a program", nil)
	case !c.waits.canWait(journal.ReasonInput):
		return failure.New(failure.KindAccessDenied, "the user cannot be asked, because an in-memory run cannot wait; put the question in your response", nil)
	default:
		return nil
	}
}

// ask suspends a started call of ask_user, or records its answer if it has one.
func (c *callRunner) ask(call *toolCall, now time.Time) []effect {
	if call.input != nil {
		result := "The user declined to answer."
		if answer := gjson.GetBytes(call.input.GetResponses(), "question.content.answer"); answer.Exists() {
			result = answer.Str
		}
		return c.settle(call, now, journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: result})
	}
	type object = map[string]any
	field := object{"type": "string", "title": "Answer"}
	if options := gjson.GetBytes(call.route.Arguments, "options"); len(options.Array()) > 0 {
		field["enum"] = json.RawMessage(options.Raw)
	}
	requests, _ := json.Marshal(object{"question": object{"method": elicitation.Method, "params": object{ // the gate has validated the arguments
		"mode": "form", "message": gjson.GetBytes(call.route.Arguments, "question").Str,
		"requestedSchema": object{"type": "object", "properties": object{"answer": field}, "required": []string{"answer"}},
	}}})
	wait := c.waits.newWait(journal.ReasonInput, call, "", now)
	wait.Input = &journal.Input{Requests: requests}
	c.table.move(call, phaseRunning)
	c.waits.hold(wait)
	return c.waits.suspend()
}
