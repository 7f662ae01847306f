package run

import (
	"cmp"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/offer"
)

// cleanup is how far an ending Run has come with cancelling its tasks.
type cleanup int

const (
	cleanupPending cleanup = iota
	cleanupRunning
	cleanupDone
)

// pollPlan returns the plan that polls a call's task. The tool is already running, so the call
// is not routed or gated again. The latest answer goes with every poll; the session sends it
// only while its question is open.
func pollPlan(call journal.Call) *plan {
	tool := offer.Tool{Public: call.Started.Name, Server: call.Started.Server, Name: call.Started.Tool}
	poll := &plan{id: call.CallID, route: offer.Route{Tool: tool, Arguments: call.Started.Arguments}, started: call.Task.StartedAt, task: call.Task}
	if call.Decision != nil {
		poll.input = &messages.InputResponse{Responses: call.Decision.Answer}
	}
	return poll
}

// onTaskResponse takes a response that creates a task, or any response to a poll.
func (m *machine) onTaskResponse(call *plan, done *messages.CallDone, now time.Time) []effect {
	task, err := done.GetResult().GetTask(), done.GetFailure().Err()
	if task == nil && done.GetResult() != nil {
		return m.settleCall(call, now, outcomeOf(done, m.client == nil))
	}
	delete(m.calls, call.id)
	if task != nil && (call.task == nil || call.task.ID != task.GetId()) {
		m.queued = append(m.queued, journal.TaskStarted{CallID: call.id, TaskID: task.GetId()})
	}
	lost := toolcall.Unrecoverable(task, err)
	if lost == nil && m.client != nil && len(task.GetInputRequests()) == 0 { // the connection has stopped polling
		if lost = err; failure.KindOf(err) != failure.KindOutcomeUnknown {
			lost = toolcall.Unrecoverable(&messages.Task{Lost: cmp.Or(done.GetFailure().GetMessage(), "the connection was replaced")}, nil)
		}
	}
	switch {
	case m.ending != nil:
	case m.wantsConsent(err):
		m.hold(m.waitOf(journal.ReasonAuthorization, call, err.Error(), now))
	case lost != nil:
		return m.settleCall(call, now, outcomeOf(&messages.CallDone{Failure: messages.FailureOf(lost)}, true))
	case len(task.GetInputRequests()) > 0:
		wait := m.waitOf(journal.ReasonInput, call, "", now)
		wait.Input = &journal.Input{Requests: task.GetInputRequests()}
		m.hold(wait)
	default:
		delay := max(toolcall.PollDelay(task, now.Sub(call.started)), time.Duration(done.GetFailure().GetRetryAfterMs())*time.Millisecond)
		status := cmp.Or(done.GetFailure().GetMessage(), task.GetStatusMessage(), "the task is still running")
		m.scheduleWait(journal.RetryScheduled{Dependency: journal.DependencyTask, Name: call.route.Tool.Server, Because: status}, delay, now)
	}
	return append(m.flush(), m.rest()...)
}

// openTasks returns the unfinished calls that have a task.
func openTasks(log *journal.State) []journal.Call {
	return slices.DeleteFunc(slices.Clone(log.Calls), func(call journal.Call) bool { return call.Task == nil || call.Finished != nil })
}

// cancelTasks starts the cancellation, once. The Run's end is recorded afterwards, so that a
// crash in between leaves the work to the next owner.
func (m *machine) cancelTasks(open []journal.Call) []effect {
	if m.cleanup == cleanupRunning {
		return nil
	}
	m.cleanup = cleanupRunning
	return []effect{cancelTasks{open}}
}

func (m *machine) onTasksCancelled() []effect {
	m.cleanup = cleanupDone
	return m.flush()
}
