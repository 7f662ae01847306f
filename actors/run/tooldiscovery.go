package run

import (
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// The discovery tools list_tools and get_tool_info need no I/O: the offer computes their result when it looks up the
// call, and this executor only records it. The third discovery tool, call_tool, never gets here, because the offer
// routes it to the tool that it names.
func init() {
	register(toolkind.Discovery, executor{
		start: func(c *callRunner, call *toolCall) {
			c.journal.enqueue(c.startEntry(call)) // in the same append as the outcome
			c.answerDiscovery(call, time.Time{})
		},
		execute: (*callRunner).answerDiscovery,
	})
}

func (c *callRunner) answerDiscovery(call *toolCall, _ time.Time) {
	c.table.move(call, phaseFinishing)
	c.journal.enqueue(journal.ToolCallFinished{
		CallID:       call.id,
		ParentCallID: c.parentOf(call.id),
		Name:         call.route.Tool.Public,
		Outcome:      journal.OutcomeOK,
		Result:       call.route.Answer,
	})
}
