package evalcase

import (
	"bytes"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// TurnCall is a call and the number of the turn that requested it. A call's ID may recur in another turn.
type TurnCall struct {
	journal.Call
	Turn int
	// Queued is as in [journal.RequestedCall].
	Queued bool
}

// RunCalls returns the calls of a Run that have finished or started a sub-agent, in the order in which they
// were requested. The calls of a program follow the call that ran it.
func RunCalls(records []journal.Record) (calls []TurnCall, err error) {
	var log journal.State
	var requested []journal.RequestedCall
	addTurn := func() {
		for i, call := range log.Calls {
			calls = append(calls, TurnCall{Call: call, Turn: log.Turn, Queued: requested[i].Queued})
			for _, nested := range call.Nested {
				calls = append(calls, TurnCall{Call: nested, Turn: log.Turn})
			}
		}
	}
	for _, record := range records {
		if record.Entry.Type() == journal.TypeTurnStarted {
			addTurn()
		}
		if err := log.Apply(record); err != nil {
			return nil, err
		}
		if response, ok := record.Entry.(journal.ModelCallFinished); ok {
			requested = response.ToolCalls
		}
	}
	addTurn()
	return slices.DeleteFunc(calls, func(call TurnCall) bool { return call.Finished == nil && !call.Delegated() }), nil
}

// RequestedArguments returns the arguments that a model or a program gave a tool, before any edit by an approver.
// A model's are repaired, and for call_tool they are those of its target. It returns {} if they are not a JSON object.
func RequestedArguments(call *journal.Call) JSON {
	arguments := []byte(strings.TrimSpace(call.Arguments))
	switch {
	case call.Edit != nil && call.Approval != nil && !bytes.Equal(call.Approval.Arguments, call.Edit.Arguments):
		arguments = call.Approval.Arguments
	case call.Edit == nil && call.Started != nil:
		arguments = call.Started.Arguments
	case call.Edit == nil && call.Finished != nil && len(call.Finished.Arguments) > 0:
		arguments = call.Finished.Arguments
	case call.Name == narrow.CallTool && rawjson.IsObject(arguments):
		arguments = rawjson.Member(arguments, "arguments")
	}
	if !rawjson.IsObject(arguments) {
		return "{}"
	}
	return JSON(arguments)
}
