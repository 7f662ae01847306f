package run

import (
	"slices"

	"github.com/psych-systems/psych-go/journal"
)

// mayBeCounted reports whether the total of a rule may count one of the calls of a model's response.
//
// A call is counted in a commit of its own, under its ID. If the response were lost in a crash after that, the model would
// respond again with other IDs, and the first amount would stay in the total. So such a response must be stored before its
// calls are checked. The calls of a program or a sub-agent need no such care, because their parent's start is stored first.
func (c *callRunner) mayBeCounted(calls []journal.RequestedCall) bool {
	rules := c.rules.gate()
	if !rules.HasTotals() {
		return false
	}
	return slices.ContainsFunc(calls, func(call journal.RequestedCall) bool {
		route, _, err := c.routeRequested(journal.Call{CallID: call.CallID, Name: call.Name, Arguments: call.Arguments})
		return err != nil || rules.MayCount(gateTool(route.Tool), route.Indirect)
	})
}
