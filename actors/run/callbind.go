package run

import (
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// The operator may bind arguments, such as customer_id, to the Run's Scope; see [gate.Bindings]. The bindings can change at
// any time, so the Run reads them again at each step of a call. It sets the arguments before any other check, and verifies
// them before each attempt.

// bindArguments sets the bound arguments of a call that has not started. logged is the call's recorded state, if any.
func (c *callRunner) bindArguments(call *toolCall, logged journal.Call) error {
	tool := gateTool(call.route.Tool)
	schema := call.route.Tool.InputSchema
	scope := c.log.Started.Scope
	bindings := c.rules.gate().Bindings()
	requested := call.route.Arguments
	arguments := requested
	if shown := approvalWait(logged); shown != nil && tool.CanBind() && matchesDefinition(shown, call.route.Tool) {
		// A binding may have been removed during the wait. The call must then not fall back to the value that the model
		// wrote, which its approver has never seen.
		if !isEditedNow(logged) && !gate.SameArguments(arguments, shown.Arguments) {
			arguments = shown.Arguments
		}
	}
	bound, err := bindings.Apply(scope, tool, schema, arguments)
	if err != nil {
		return err
	}
	if shown := approvalWait(logged); shown != nil {
		holds, _ := bindings.Holds(scope, tool, schema, shown.Arguments) // an error means that they do not
		call.rebound = !holds
	}
	call.route.Arguments = bound
	call.repaired = call.repaired || !gate.SameArguments(bound, requested)
	return nil
}

// approvalWait returns the latest wait in which an approver was shown a call, or nil.
func approvalWait(logged journal.Call) *journal.Suspended {
	if logged.Wait != nil && logged.Wait.Reason == journal.ReasonApproval {
		return logged.Wait
	}
	return logged.Approval
}

// isEditedNow reports whether a call has an edit that is newer than its latest wait for approval.
func isEditedNow(logged journal.Call) bool {
	isPlainDecision := logged.Decision != nil && len(logged.Decision.Arguments) == 0
	return logged.Edit != nil && !isPlainDecision
}

// failIfUnbound handles a started call whose bindings have changed while it waited, as for a login or during an outage. The
// journal has its arguments, so it cannot be sent with others. failIfUnbound reports whether it has failed the call.
func (c *callRunner) failIfUnbound(call *toolCall, now time.Time) bool {
	tool := call.route.Tool
	gated := gateTool(tool)
	if call.task != nil || !gated.CanBind() { // a poll has no arguments
		return false
	}
	holds, err := c.rules.gate().Bindings().Holds(c.log.Started.Scope, gated, tool.InputSchema, call.route.Arguments)
	if holds {
		return false
	}
	if err == nil {
		err = failure.New(failure.KindAccessDenied, "the call was stopped, because the operator has changed the bound arguments of "+
			tool.Public+" while it waited; call it again", nil)
	}
	finished := failed(err)
	finished.Verdict = journal.VerdictDeny
	finished.Rule = gate.ByBind
	c.settle(call, now, finished)
	return true
}

// boundArguments returns the arguments of a program's call as they are recorded, or nil if none of them is bound.
func (r *programRunner) boundArguments(name string, arguments []byte) []byte {
	bindings := r.gate().Bindings()
	if bindings.IsEmpty() {
		return nil
	}
	route, err := r.calls.route(r.turn.currentOffer().RouteBinding, name, string(arguments), nil)
	tool := gateTool(route.Tool)
	if err != nil || !bindings.Covers(tool) {
		return nil
	}
	bound, _ := bindings.Apply(r.log.Started.Scope, tool, route.Tool.InputSchema, route.Arguments) // admit reports the error
	return bound
}
