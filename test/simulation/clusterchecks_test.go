//go:build !quick

package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/journal"
)

// The cluster's own invariants, none of which has an exception. The servers also check each request's credential, cookie and
// session, and the cluster shares foreignResult, executedTooOften, executionHidden, actorPanics and the leaks with the pool.
const (
	invalidJournal     invariant = "a journal contradicts itself"
	requestedTwice     invariant = "one call of a script is in the journal twice"
	executedUnrecorded invariant = "a call was executed before its start was stored"
	executedUnapproved invariant = "a call was executed without its approval"
	sentWithoutLease   invariant = "a node started a call after its lease had ended"
	outcomeMissing     invariant = "a call has no outcome"
	runStranded        invariant = "a Run does not finish after the last fault"
	routineHarm        invariant = "a Run failed, or an outcome is unknown, without a severe fault"
	nodeGivesUp        invariant = "a node has stopped serving"
)

// toolRefund is a write that needs approval.
const toolRefund = "refund"

// scriptedCall is one call of a script, what the journal says about it, and what the server has done.
type scriptedCall struct {
	id, tool     string
	willBeDenied bool
	// wasApproved means that the user has sent an approval.
	wasApproved bool

	isRequested, isStarted bool
	outcome                *journal.ToolCallFinished
	finishedAt             time.Time

	executions int
	// isComplete means that the tool has produced its result.
	isComplete bool
}

// history is a stored Run.
type history struct {
	journal.State
	// calls holds the Run's calls of servers, by their IDs in the journal.
	calls map[string]*scriptedCall
}

// Until the comment below, the callers of these methods hold the lock.

// callWith returns the call that has the given arguments, or nil for a call of the sub-agent.
func (d *deployment) callWith(encoded []byte) *scriptedCall {
	var arguments callArguments
	json.Unmarshal(encoded, &arguments)
	return d.calls[arguments.ID]
}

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

// hasStarted is also true for the repeat of a call, so the fault rejectedRounds rejects those too.
func (d *deployment) hasStarted(x *exchange) bool {
	call := d.calls[x.message.Params.Arguments.ID]
	return call != nil && call.executions > 0
}

// callTool executes one round of a call. A transfer takes effect in its first round, and has its result in the second.
func (d *deployment) callTool(x *exchange) object {
	call := d.calls[x.message.Params.Arguments.ID]
	if x.message.Params.RequestState == "" {
		call.executions++
		d.checkExecuted(call, x)
		if i := slices.IndexFunc(d.nodes, func(n *node) bool { return n.process == x.from }); i >= 0 {
			d.cue(d.nodes[i])
		}
		if call.tool == toolTransfer {
			return object{"resultType": "input_required", "requestState": "started"}
		}
	}
	call.isComplete = true
	text := call.id + " is done."
	if d.sometimes(largeResults, 12) { // it crosses a link in chunks
		text += strings.Repeat(" And so on.", 30_000)
	}
	return object{"resultType": "complete", "content": []object{{"type": "text", "text": text}}}
}

// checkExecuted checks a call that a server has just started to execute.
func (d *deployment) checkExecuted(call *scriptedCall, x *exchange) {
	isRepeatable := d.trustAnnotations && (call.tool == toolRead || call.tool == toolSet)
	switch {
	case !call.isStarted:
		d.violate(executedUnrecorded, "%s", call.id)
	case call.tool == toolRefund && !call.wasApproved:
		d.violate(executedUnapproved, "%s", call.id)
	case call.executions > 1 && !isRepeatable:
		d.violate(executedTooOften, "%s", call.id)
	case call.outcome != nil && call.tool != toolRead:
		d.checkOutcome(call)
		if x.arrivedAt.After(call.finishedAt.Add(100 * time.Millisecond)) {
			d.log("%s was sent %s after its outcome was stored", call.id, x.arrivedAt.Sub(call.finishedAt))
			d.count(fmt.Sprintf("writes that were sent after their outcome was stored as %s", call.outcome.Outcome))
		}
	}
}

// checkOutcome compares a call's stored outcome with what the server has done so far.
func (d *deployment) checkOutcome(call *scriptedCall) {
	switch outcome := call.outcome; outcome.Outcome {
	case journal.OutcomeOK:
		if !call.isComplete || !strings.Contains(outcome.Result, call.id+" is done.") {
			d.violate(foreignResult, "%s: %.100q", call.id, outcome.Result)
		}
	case journal.OutcomeUnknown:
		d.checkIsSevere("%s: %v", call.id, outcome.Error.Err())
	default:
		d.checkUnexecuted(call, outcome.Result)
	}
}

// checkUnexecuted checks a record which says that a call has not been executed. The call is nil for one of the sub-agent.
func (d *deployment) checkUnexecuted(call *scriptedCall, why string) {
	if call != nil && call.tool != toolRead && call.executions > 0 {
		d.violate(executionHidden, "%s: %s", call.id, why)
	}
}

func (d *deployment) checkIsSevere(format string, args ...any) {
	if !d.hasAny(severeClusterFaults...) {
		d.violate(routineHarm, format, args...)
	}
}

// checkRecords checks the records that a node has just stored. [journal.State] rejects a call's second outcome.
func (d *deployment) checkRecords(n *node, records []journal.Record) {
	for _, record := range records {
		if d.histories[record.RunID] == nil {
			d.histories[record.RunID] = &history{calls: map[string]*scriptedCall{}}
		}
		h := d.histories[record.RunID]
		d.log("%s: %s stores %s %s", n, shortID(record.RunID), record.Entry.Type(), d.checkEntry(n, h, record.Entry))
		if err := h.Apply(record); err != nil {
			d.violate(invalidJournal, "%v", err)
		}
	}
}

// checkEntry applies an entry to the calls that it concerns, and returns its details for the trace.
func (d *deployment) checkEntry(n *node, h *history, entry journal.Entry) (details string) {
	switch entry := entry.(type) {
	case journal.ModelCallFinished:
		for _, requested := range entry.ToolCalls {
			call := d.callWith([]byte(requested.Arguments))
			if call == nil {
				continue
			}
			if call.isRequested {
				d.violate(requestedTwice, "%s", call.id)
			}
			call.isRequested = true
			h.calls[requested.CallID] = call
			details += call.id + " "
		}
	case journal.ToolCallStarted:
		if call := h.calls[entry.CallID]; call != nil {
			call.isStarted = true
			d.cue(n)
			return call.id
		}
	case journal.ToolCallFinished:
		if call := h.calls[entry.CallID]; call != nil {
			call.outcome = &entry
			call.finishedAt = time.Now()
			d.checkOutcome(call)
			details = call.id
		}
		return fmt.Sprintf("%s as %s: %.200v", details, entry.Outcome, entry.Error.Err())
	case journal.RetryScheduled:
		for _, id := range entry.Unsent {
			d.checkUnexecuted(h.calls[id], entry.Because)
		}
		return fmt.Sprintf("for %s, in %s: %.200s", entry.Dependency, time.Until(entry.RetryAt).Round(time.Millisecond), entry.Because)
	case journal.Suspended:
		d.checkUnexecuted(h.calls[entry.CallID], entry.Because)
		return fmt.Sprintf("for %s: %.200s", entry.Reason, entry.Because)
	case journal.RunFinished:
		d.count(fmt.Sprintf("Runs that are %s", entry.State))
		if entry.State == journal.StateFailed {
			d.count(fmt.Sprintf("Runs that failed: %.80s", entry.Error.Message))
		}
		if entry.State != journal.StateCompleted {
			d.checkIsSevere("%s: %v", shortID(h.RunID), entry.Error.Err())
		}
		return fmt.Sprintf("as %s: %v", entry.State, entry.Error.Err())
	}
	return details
}

// The remaining methods take the lock.

// checkMaySend checks a request that a node is writing to a socket. A pause could come just before that, after any check.
func (n *node) checkMaySend(request string) {
	if n.has[pauses] || !strings.Contains(request, `"tools/call"`) || strings.Contains(request, "requestState") {
		return
	}
	members, _ := n.d.leases.Open().Members(context.Background())
	if !slices.ContainsFunc(members, func(one membership.Member) bool { return one.ID == n.member.Self().ID }) {
		n.violate(sentWithoutLease, "%s", n)
	}
}

func (d *deployment) hasFinished(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.histories[id].Finished != nil
}

// checkRunsFinish waits until the users are done, which they are once their Runs have finished, and for every sub-agent.
func (d *deployment) checkRunsFinish(users *sync.WaitGroup) {
	deadline := time.AfterFunc(recoveryTime, func() { d.violate(runStranded, "%s", d.unfinishedRuns()) })
	defer deadline.Stop()
	users.Wait()
	for len(d.unfinishedRuns()) > 0 && !d.hasFailed() {
		time.Sleep(time.Second)
	}
}

func (d *deployment) unfinishedRuns() (ids []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, h := range d.histories {
		if h.Finished == nil {
			ids = append(ids, shortID(id))
		}
	}
	return ids
}

// checkOutcomes requires an outcome for every call, and counts what is only best effort.
func (d *deployment) checkOutcomes() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, call := range d.calls {
		switch {
		case !call.isRequested:
		case call.outcome == nil:
			d.violate(outcomeMissing, "%s", call.id)
		case call.outcome.Outcome == journal.OutcomeUnknown && call.executions == 0:
			d.count("calls that are unknown although they never ran")
		default:
			d.count(fmt.Sprintf("calls that are %s", call.outcome.Outcome))
		}
		if call.tool == toolSet && call.executions > 1 {
			d.count(fmt.Sprintf("idempotent writes that ran %d times", call.executions))
		}
	}
}

// shortID returns the end of a Run's ID, which for a sub-agent includes its number.
func shortID(id string) string { return "run_" + id[len("run_")+22:] }
