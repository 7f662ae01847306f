package run

import (
	"cmp"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// cleanup is the progress of cancelling a finishing Run's MCP tasks, or its children. The Run records its end only
// after that is done.
type cleanup int

const (
	cleanupPending cleanup = iota
	cleanupRunning
	cleanupDone
)

// pollTask starts a poll of a call's MCP task. The tool is already running, so the call is not looked up or approved
// again. If the user has answered a request for input, every poll carries that answer, and the connection forwards it
// only while the server is still requesting input.
func (c *callRunner) pollTask(logged journal.Call) effect {
	call := c.table.get(logged.CallID)
	started := logged.Started
	tool := offer.Tool{
		Public: started.Name,
		Server: started.Server,
		Name:   started.Tool,
		Class:  narrow.Class(started.Class),
		Kind:   c.server(started.Server).Kind(),
	}
	call.attempt = attempt{
		route:     offer.Route{Tool: tool, Arguments: started.Arguments},
		startedAt: logged.Task.StartedAt,
		task:      logged.Task,
	}
	// Even after a crash the outcome need not be unknown, because polling the task will return it.
	call.interrupted = false
	if logged.Decision != nil {
		call.input = &messages.InputResponse{Responses: logged.Decision.Answer}
	}
	c.table.move(call, phaseRecovering)
	return findTarget{purpose: forCall(call.id), server: c.server(started.Server)}
}

// onTaskResponse handles the pool's response to a call that has become an MCP task, or to a poll of that task. It
// records the ID of a new task, and the call's outcome if the task has finished or is lost. Otherwise the Run waits for
// the input or consent that the task needs, or for the next poll.
func (c *callRunner) onTaskResponse(call *toolCall, done *messages.CallDone, now time.Time) {
	task := done.GetResult().GetTask()
	err := done.GetFailure().Err()
	if task == nil && done.GetResult() != nil {
		c.settleResponse(call, done, now, outcomeOf(done, c.client == nil))
		return
	}
	if task != nil && (call.task == nil || call.task.ID != task.GetId()) {
		c.journal.enqueue(journal.TaskStarted{CallID: call.id, TaskID: task.GetId(), Request: requestOf(done.GetResult().GetRequest())})
	}
	lost := toolcall.Unrecoverable(task, err)
	// For a client's Run, the connection polls the task itself. A response with neither a result nor a request for
	// input means that it has stopped polling, so the task's result is lost.
	if lost == nil && c.client != nil && len(task.GetInputRequests()) == 0 {
		lost = err
		if failure.KindOf(err) != failure.KindOutcomeUnknown {
			lost = toolcall.Unrecoverable(&messages.Task{Lost: cmp.Or(done.GetFailure().GetMessage(), "the connection was replaced")}, nil)
		}
	}
	switch {
	case c.ending != nil:
		c.table.drop(call)
	case c.waits.needsConsent(err):
		wait := c.waits.newWait(journal.ReasonAuthorization, call, err.Error(), now)
		c.waits.keepLoginExpiry(&wait, now)
		c.waits.hold(wait)
	case lost != nil:
		c.settle(call, now, outcomeOf(&messages.CallDone{Failure: messages.FailureOf(lost)}, true))
	case len(task.GetInputRequests()) > 0:
		wait := c.waits.newWait(journal.ReasonInput, call, "", now)
		wait.Input = &journal.Input{Requests: task.GetInputRequests()}
		c.waits.hold(wait)
	default:
		c.table.drop(call)
		delay := toolcall.DurablePollDelay(task, now.Sub(call.startedAt), c.waits.deadline().Sub(now))
		delay = max(delay, time.Duration(done.GetFailure().GetRetryAfterMs())*time.Millisecond)
		status := cmp.Or(done.GetFailure().GetMessage(), task.GetStatusMessage(), "the task is still running")
		c.waits.scheduleWait(journal.RetryScheduled{
			Dependency: journal.DependencyTask,
			Name:       call.route.Tool.Server,
			Because:    status,
		}, delay, now)
	}
}

// openTasks returns the calls that have become MCP tasks and have no outcome yet.
func openTasks(log *journal.State) []journal.Call {
	return slices.DeleteFunc(slices.Clone(log.Calls), func(call journal.Call) bool { return call.Task == nil || call.Finished != nil })
}

// cancelTasks starts cancelling the tasks of the given calls, unless that is already in progress. The Run's
// end is recorded afterwards, so that after a crash in between, the next owner cancels the tasks.
func (c *callRunner) cancelTasks(open []journal.Call) {
	if c.cleanup == cleanupRunning {
		return
	}
	c.cleanup = cleanupRunning
	c.emit(cancelTasks{open})
}

func (c *callRunner) onTasksCancelled() { c.cleanup = cleanupDone }
