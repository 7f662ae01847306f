package simulation

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// toolRefund is a write that needs approval.
const toolRefund = "refund"

// scriptedCall is one call of a script, what the journal says about it, and what the server has done.
type scriptedCall struct {
	id, tool     string
	willBeDenied bool
	// wasApproved means that the user has sent an approval.
	wasApproved bool

	// run is the Run that has requested the call, or nil.
	run                   *history
	isStarted             bool
	outcome               *journal.ToolCallFinished
	startedAt, finishedAt time.Time

	executions int
	// token is the access token of the latest execution's first round. It is nil before that, and with an API key.
	token *accessToken
	// isComplete means that the tool has produced its result.
	isComplete bool
}

// String returns the call's ID. A nil call stands for a call of the sub-agent.
func (c *scriptedCall) String() string {
	if c == nil {
		return subAgent
	}
	return c.id
}

func (c *scriptedCall) resultText() string { return c.id + " is done." }

// callWith returns the call that has the given arguments, or nil for a call of the sub-agent. The caller holds the lock.
func (d *deployment) callWith(encoded []byte) *scriptedCall {
	var arguments callArguments
	json.Unmarshal(encoded, &arguments)
	return d.calls[arguments.ID]
}

// The remaining methods implement [toolbox] for a cluster. Their callers hold the lock.

func (d *deployment) listTools(*exchange) object {
	tool := func(name string, annotations object) object {
		return object{"name": name, "annotations": annotations, "inputSchema": object{"type": "object"}}
	}
	return object{"resultType": "complete", "tools": []object{
		tool(toolRead, object{"readOnlyHint": true}),
		tool(toolWrite, object{"destructiveHint": false}),
		tool(toolTransfer, object{"destructiveHint": false}),
		tool(toolSet, object{"destructiveHint": false, "idempotentHint": true}),
		tool(toolRefund, object{"destructiveHint": true}),
	}}
}

// hasStarted reports whether a request's call has been executed before. That is true for a later round and for a repeat, so
// the fault rejectedRounds rejects both.
func (d *deployment) hasStarted(x *exchange) bool {
	call := d.calls[x.message.Params.Arguments.ID]
	return call != nil && call.executions > 0
}

// callTool executes one round of a call. A transfer takes effect in its first round, and has its result in the second.
func (d *deployment) callTool(x *exchange) object {
	call := d.calls[x.message.Params.Arguments.ID]
	if x.message.Params.RequestState == "" {
		call.executions++
		call.token = x.token
		d.checkExecuted(call, x)
		if i := slices.IndexFunc(d.nodes, func(n *node) bool { return n.process == x.from }); i >= 0 {
			d.offerVictim(d.nodes[i])
		}
		if call.tool == toolTransfer {
			return object{"resultType": "input_required", "requestState": "started"}
		}
	}
	call.isComplete = true
	text := call.resultText()
	if d.sometimes(largeResults, 12) { // it crosses a link in chunks
		text += strings.Repeat(" And so on.", 30_000)
	}
	return object{"resultType": "complete", "content": []object{{"type": "text", "text": text}}}
}
