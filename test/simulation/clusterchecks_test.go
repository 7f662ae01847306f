package simulation

import (
	"fmt"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// These invariants apply only to a cluster. It also has those of the pool about credentials, sessions, results, executions,
// needless failures, panics and leaks.
const (
	invalidJournal     invariant = "a journal contradicts itself"
	requestedTwice     invariant = "one call of a script is in the journal twice"
	executedUnrecorded invariant = "a call was executed before its start was stored"
	executedUnapproved invariant = "a call was executed without its approval"
	sentWithoutLease   invariant = "a node started a call after its lease had ended"
	writeReordered     invariant = "a write was sent after its repeat was stored as ok"
	outcomeMissing     invariant = "a call has no outcome"
	runStranded        invariant = "a Run does not finish after the last fault"
	nodeStopsServing   invariant = "a node has stopped serving"
)

// history is a stored Run.
type history struct {
	journal.State
	// calls holds the Run's calls of servers, by their IDs in the journal.
	calls map[string]*scriptedCall
	// writes is set for a root, and includes those of its sub-agents.
	writes []startedWrite
}

// The callers of the checks in this file hold the lock.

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
		d.checkLateWrite(call, x)
	}
}

// checkLateWrite checks a write that has reached its server after its outcome was stored. If that outcome is ok, the Run has
// continued, so this copy may undo a later write: the server sets a value to 1, 2, and 1 again. Only a pause can explain that,
// because it can come after the runtime's last check of its lease. An unknown outcome promises no order, so it is only counted.
func (d *deployment) checkLateWrite(call *scriptedCall, x *exchange) {
	const maxTransitTime = 100 * time.Millisecond
	delay := x.arrivedAt.Sub(call.finishedAt)
	if delay <= maxTransitTime {
		return
	}
	d.log("%s was sent %s after its outcome was stored", call.id, delay)
	d.count(fmt.Sprintf("writes that were sent after their outcome was stored as %s", call.outcome.Outcome))
	if call.outcome.Outcome == journal.OutcomeOK && !d.has[pauses] {
		d.violate(writeReordered, "%s", call.id)
	}
}

// checkOutcome compares a call's stored outcome with what the server has done so far.
func (d *deployment) checkOutcome(call *scriptedCall) {
	switch outcome := call.outcome; outcome.Outcome {
	case journal.OutcomeOK:
		if !call.isComplete || !strings.Contains(outcome.Result, call.resultText()) {
			d.violate(foreignResult, "%s: %.100q", call.id, outcome.Result)
		}
	case journal.OutcomeUnknown:
		d.checkUnknown(call)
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

// checkUnknown checks that a fault explains an unknown outcome.
func (d *deployment) checkUnknown(call *scriptedCall) {
	switch {
	case d.hasAny(severeClusterFaults...):
	case expiredBetweenRounds(call):
		d.noteExcuse("token expires between rounds")
	case cancelledByStop(call):
		d.noteExcuse("Stop cancels the call")
	default:
		d.violate(outcomeUnknown, "%s: %v", call.id, call.outcome.Error.Err())
	}
}

// checkRecords checks the records that a node has just stored. [journal.State] rejects a call's second outcome.
func (d *deployment) checkRecords(n *node, records []journal.Record) {
	for _, record := range records {
		h := d.histories[record.RunID]
		if h == nil {
			h = &history{calls: map[string]*scriptedCall{}}
			d.histories[record.RunID] = h
		}
		d.log("%s: %s stores %s %s", n, shortID(record.RunID), record.Entry.Type(), d.describe(h, record.Entry))
		d.checkEntry(n, h, record.Entry)
		if err := h.Apply(record); err != nil {
			d.violate(invalidJournal, "%v", err)
		}
	}
}

// checkEntry applies an entry to the calls that it concerns, and checks them.
func (d *deployment) checkEntry(n *node, h *history, entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.ModelCallFinished:
		d.checkRequests(h, entry)
	case journal.ToolCallStarted:
		if call := h.calls[entry.CallID]; call != nil {
			call.isStarted = true
			call.startedAt = time.Now()
			d.checkRepeat(h, call, entry)
			d.offerVictim(n)
		}
	case journal.ToolCallFinished:
		if call := h.calls[entry.CallID]; call != nil {
			call.outcome = &entry
			call.finishedAt = time.Now()
			d.checkOutcome(call)
			if h.Cancelled != nil && call.tool != toolRead && entry.Outcome == journal.OutcomeOK {
				d.count("writes that finished after Stop")
			}
		}
	case journal.RetryScheduled:
		for _, id := range entry.Unsent {
			d.checkUnexecuted(h.calls[id], entry.Because)
		}
	case journal.Suspended:
		d.checkUnexecuted(h.calls[entry.CallID], entry.Because)
	case journal.RunFinished:
		d.checkRunResult(h, entry)
	}
}

// checkRequests adds the calls of a model's response to a Run's history.
func (d *deployment) checkRequests(h *history, response journal.ModelCallFinished) {
	for _, requested := range response.ToolCalls {
		call := d.callWith([]byte(requested.Arguments))
		if call == nil {
			continue
		}
		if call.run != nil {
			d.violate(requestedTwice, "%s", call.id)
		}
		call.run = h
		h.calls[requested.CallID] = call
	}
}

// checkRunResult checks that a Run has completed, unless its user has stopped it or the case has a severe fault.
func (d *deployment) checkRunResult(h *history, finished journal.RunFinished) {
	d.count(fmt.Sprintf("Runs that are %s", finished.State))
	if finished.State == journal.StateFailed {
		d.count(fmt.Sprintf("Runs that failed: %.80s", finished.Error.Message))
	}
	isStopped := finished.State == journal.StateAborted && h.Cancelled != nil && d.has[withdrawals]
	if finished.State != journal.StateCompleted && !isStopped && !d.hasAny(severeClusterFaults...) {
		d.violate(needlessFailure, "%s: %v", shortID(h.RunID), finished.Error.Err())
	}
}

// describe returns the details of an entry for the trace.
func (d *deployment) describe(h *history, entry journal.Entry) string {
	switch entry := entry.(type) {
	case journal.ModelCallFinished:
		var calls []*scriptedCall
		for _, requested := range entry.ToolCalls {
			calls = append(calls, d.callWith([]byte(requested.Arguments)))
		}
		return fmt.Sprint(calls)
	case journal.ToolCallStarted:
		return h.calls[entry.CallID].String()
	case journal.ToolCallFinished:
		return fmt.Sprintf("%s as %s: %.200v", h.calls[entry.CallID], entry.Outcome, entry.Error.Err())
	case journal.RetryScheduled:
		delay := time.Until(entry.RetryAt).Round(time.Millisecond)
		return fmt.Sprintf("for %s, in %s: %.200s", entry.Dependency, delay, entry.Because)
	case journal.Suspended:
		return fmt.Sprintf("for %s: %.200s", entry.Reason, entry.Because)
	case journal.RunFinished:
		return fmt.Sprintf("as %s: %v", entry.State, entry.Error.Err())
	default:
		return ""
	}
}

// shortID returns the end of a Run's ID, which for a sub-agent includes its number.
func shortID(id string) string {
	const omitted = 22
	return "run_" + id[len("run_")+omitted:]
}
