package run

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
)

// leaseRetryDelay is the delay before retrying a call that was rejected because the lease had expired. The
// node that owns the connection may have a faster clock, and would otherwise reject the call again in a tight
// loop.
const leaseRetryDelay = 100 * time.Millisecond

// callRunner is the component that takes each tool call from its request to its outcome.
type callRunner struct {
	*machine
	sessions sessionHistory
	cleanup  cleanup
}

// becomeActing dispatches the new calls of the model's response concurrently, and continues those
// that started before the Run was claimed.
func (c *callRunner) becomeActing() []effect {
	if c.state == Acting {
		return nil
	}
	c.state = Acting
	var effects []effect
	for _, logged := range c.log.Calls {
		switch {
		case logged.Finished != nil || c.journal.hasPendingOutcome(logged.CallID):
		case logged.Started == nil:
			effects = append(effects, c.dispatch(logged)...)
		case logged.Delegated():
			effects = append(effects, c.children.poll(logged, false))
		case logged.Wait != nil:
			c.waits.hold(*logged.Wait)
		case logged.Task != nil:
			effects = append(effects, c.pollTask(logged))
		default:
			effects = append(effects, c.restart(logged)...)
		}
	}
	return effects
}

// dispatch looks up the tool of a call of the model or a client that has not started.
func (c *callRunner) dispatch(logged journal.Call) []effect {
	if wait := logged.Wait; wait != nil && logged.Decision == nil && wait.Reason == journal.ReasonApproval {
		c.waits.hold(*wait)
		return nil
	}
	call := c.table.get(logged.CallID)
	if c.log.Cut != "" {
		// The model's response was cut short, so the arguments may be incomplete. A tool that is called with
		// missing arguments may do more than intended.
		return c.refuse(call, logged.Name, failure.New(failure.KindInvalidArguments,
			c.log.Cut+", so none of its calls was made; request them again, a few at a time", nil))
	}
	route, err := c.turn.offer.Route(logged.Name, logged.Arguments, c.rules.tenant)
	call.attempt = attempt{route: route}
	if err == nil {
		err = c.client.check(route)
	}
	return c.admit(call, logged, cmp.Or(route.Tool.Public, logged.Name), err)
}

// restart makes another attempt at a call that started before the Run was claimed.
func (c *callRunner) restart(logged journal.Call) []effect {
	call := c.table.get(logged.CallID)
	route, err := c.turn.offer.Route(logged.Name, logged.Arguments, c.rules.tenant)
	if call.interrupted && (err != nil || !repeatable(route.Tool)) {
		c.table.move(call, phaseFinishing)
		return c.journal.write(interruptedOutcome(logged))
	}
	call.attempt = attempt{route: route, startedAt: c.journal.claimedAt, lastWait: logged.Approval}
	if logged.Edit != nil {
		call.route.Arguments = logged.Edit.Arguments
	}
	switch {
	case logged.Resumable():
		return c.programs.replay(call, logged, err)
	case err != nil:
		call.route.Tool.Public = logged.Started.Name
		return c.settle(call, call.startedAt, failed(err))
	case route.Output != nil:
		return []effect{c.send(call)}
	case call.in(phasesResumable):
		call.lastWait, call.input = &call.resumption.wait, call.resumption.inputResponse()
	default:
		call.resumption = nil
	}
	return c.prepare(call, retryPhase(call))
}

// retryPhase returns the phase in which another attempt at a started call is prepared.
func retryPhase(call *toolCall) phase {
	if call.interrupted {
		return phaseRecovering
	}
	return phaseResending
}

// answerBuiltIn records both the start and the outcome of a built-in tool's call, whose result is already in
// call.route.
func (c *callRunner) answerBuiltIn(call *toolCall) []effect {
	c.table.move(call, phaseFinishing)
	return c.journal.write(c.startEntry(call), journal.ToolCallFinished{
		CallID: call.id, ParentCallID: c.parentOf(call.id), Name: call.route.Tool.Public, Outcome: journal.OutcomeOK, Result: call.route.Answer,
	})
}

// readOutput starts a call of read_tool_output.
func (c *callRunner) readOutput(call *toolCall) []effect {
	if _, err := findResult(c.log, call.route.Output.Handle); err != nil {
		return c.refuse(call, call.route.Tool.Public, err)
	}
	return c.start(call)
}

// start records a call's start. The call is sent only after the append has succeeded.
func (c *callRunner) start(call *toolCall) []effect {
	c.table.move(call, phaseStarting)
	return c.journal.write(c.startEntry(call))
}

func (c *callRunner) startEntry(call *toolCall) journal.ToolCallStarted {
	tool := call.route.Tool
	started := journal.ToolCallStarted{
		CallID: call.id, ParentCallID: c.parentOf(call.id), Name: tool.Public, Server: tool.Server, Tool: serverName(tool), Arguments: call.route.Arguments,
	}
	if c.children.isAgent(tool) {
		started.Child = c.children.nextID()
	}
	if checked := call.checked; checked.Verdict != "" {
		started.Class, started.Verdict, started.Rule, started.Labels = string(tool.Class), checked.Verdict, checked.Rule, checked.brings
	}
	return started
}

// serverName returns the server's own name for a tool, or "" for a host tool or a built-in.
func serverName(tool offer.Tool) string {
	if tool.Server == "" {
		return ""
	}
	return tool.Name
}

func (c *callRunner) onStartRecorded(entry journal.ToolCallStarted, at time.Time) []effect {
	call := c.table.get(entry.CallID)
	switch {
	case call.in(phasesActive) && entry.Child != "":
		return []effect{c.children.poll(*c.log.Call(call.id), true)}
	case call.in(phasesActive) && c.needsInput(call.route.Tool):
		return c.ask(call, at)
	case call.in(phasesActive):
		call.startedAt = at
		return []effect{c.send(call)}
	case c.state == Finishing && !c.journal.hasPendingOutcome(call.id):
		return c.finish(call, entry.Name, journal.ToolCallFinished{
			Outcome: journal.OutcomeError, Result: "The call was not sent, because the run ended.", Error: c.ending.Error,
		})
	default:
		return nil
	}
}

func (c *callRunner) send(call *toolCall) effect {
	c.table.move(call, phaseRunning)
	tool := call.route.Tool
	if call.program != nil {
		return c.programs.run(call)
	}
	if request := call.route.Output; request != nil {
		result, _ := findResult(c.log, request.Handle) // it existed when the call was recorded
		return readOutput{callID: call.id, text: result.Text, full: result.Full, request: *request}
	}
	if call.target == nil {
		return runHostTool{callID: call.id, name: tool.Name, arguments: call.route.Arguments, uninterruptible: tool.Uninterruptible}
	}
	return sendCall{
		callID: call.id, target: call.target, tool: tool.Name, arguments: call.route.Arguments, input: call.input,
		repeatable: call.input == nil && !call.interrupted && c.rules.trustAnnotations && repeatable(tool), timeout: c.server(tool.Server).Timeout,
		detach: c.waits.survivesOutages() && c.parentOf(call.id) == "", task: call.task,
	}
}

// onCallDone handles the pool's response to a call. It ignores duplicate and late responses.
func (c *callRunner) onCallDone(done *messages.CallDone, now time.Time) []effect {
	call, sent := c.table.find(done.GetCallId(), phasesSent)
	if !sent {
		return nil
	}
	unsent := !done.GetSent() && done.GetResult() == nil
	switch {
	case call.task != nil, done.GetResult().GetTask() != nil:
		return c.onTaskResponse(call, done, now)
	case c.ending != nil && done.GetResult() == nil:
		if unsent && !call.interrupted {
			c.table.move(call, phasePostponed)
		} else {
			c.table.drop(call)
		}
		return c.journal.flush()
	case done.GetStaleKey() && call.rekeys < messages.MaxRekeys:
		call.rekeys++
		return c.resend(call, 0)
	case unsent && done.GetFailure().GetLeaseExpired():
		return c.resend(call, leaseRetryDelay)
	case unsent:
		if effects, postponed := c.postpone(call, done.GetFailure().Err(), now); postponed {
			return effects
		}
	}
	if c.parentOf(call.id) != "" {
		return c.settle(call, now, outcomeInProgram(call.route.Tool, done))
	}
	if wait := c.waits.requestedBy(done, call, now); wait != nil {
		c.waits.hold(*wait)
		return c.waits.suspend()
	}
	return c.settle(call, now, outcomeOf(done, c.client == nil))
}

func (c *callRunner) onHostToolDone(callID string, result HostResult, err error, now time.Time) []effect {
	call, started := c.table.find(callID, phasesStarted)
	if !started {
		return nil
	}
	if err != nil {
		return c.settle(call, now, failed(err))
	}
	return c.settle(call, now, journal.ToolCallFinished{
		Outcome: journal.OutcomeOK, Result: result.Text, Structured: result.Structured, Parts: result.Parts,
	})
}

// postpone schedules a later attempt at a call that could not be sent. It returns false if the call is not
// retried, in which case err is the call's outcome.
func (c *callRunner) postpone(call *toolCall, err error, now time.Time) ([]effect, bool) {
	server := c.server(call.route.Tool.Server)
	cause := serverOutage(server, err)
	if cause == nil || call.interrupted || !c.waits.survivesOutages() {
		return nil, false
	}
	logged, inProgram := c.log.Call(call.id), c.parentOf(call.id) != ""
	decided := logged != nil && logged.Decision != nil
	switch {
	case (server.Optional || inProgram) && !decided && !errors.Is(err, messages.ErrOwnFault), inProgram && !call.in(phasesStarted):
		return nil, false
	case inProgram: // a running program cannot leave memory; its time limit ends the wait
		call.retries++
		return c.resend(call, backoff.Delay(call.retries, cause.retryAfter, c.rules.jitter())), true
	case call.resumption != nil:
		c.table.move(call, phaseResumable)
	case call.in(phasesStarted):
		c.table.move(call, phasePostponed)
	default:
		c.table.drop(call)
	}
	c.waits.scheduleRetry(*cause, now)
	return c.waits.suspend(), true
}

// resend retries a call that did not reach its server.
func (c *callRunner) resend(call *toolCall, delay time.Duration) []effect {
	c.table.move(call, retryPhase(call))
	return []effect{findTarget{purpose: forCall(call.id), server: c.server(call.route.Tool.Server), after: delay}}
}

// hasUnsentFor reports whether an approved or postponed call is still to be sent to a server.
func (c *callRunner) hasUnsentFor(alias string) bool {
	return slices.ContainsFunc(c.log.All(), func(call journal.Call) bool {
		_, unsent := c.table.find(call.CallID, phasesUnsent)
		approved := call.Decision != nil && call.Decision.Approved
		return call.Finished == nil && (approved || unsent) &&
			(call.Wait != nil && call.Wait.Server == alias || call.Started != nil && call.Started.Server == alias)
	})
}

// cancelAll cancels the active calls of a finishing Run.
func (c *callRunner) cancelAll() (effects []effect) {
	for _, call := range c.table.list(phasesActive) {
		switch {
		case c.ending.State == journal.StateAborted && call.in(phasesStarted) && call.route.Tool.Uninterruptible:
			// A cancelled Run still waits for the result of an uninterruptible tool.
		case call.in(phasesSent) && call.target != nil:
			// Only the connection knows whether the call was sent, so its reply is awaited briefly.
			effects = append(effects, cancelCall{callID: call.id, target: call.target})
		default:
			c.table.drop(call)
		}
	}
	return effects
}

// dropHostCalls stops waiting for uninterruptible host tools.
func (c *callRunner) dropHostCalls() {
	for _, call := range c.table.list(phasesActive) {
		if call.target == nil {
			c.table.drop(call)
		}
	}
}

// settle records the outcome of a call that has started.
func (c *callRunner) settle(call *toolCall, now time.Time, finished journal.ToolCallFinished) []effect {
	if call.interrupted && finished.Outcome == journal.OutcomeError && finished.Error.Kind != failure.KindMcpToolError {
		// The retry failed, but the first attempt may have succeeded.
		finished.Outcome, finished.Result = journal.OutcomeUnknown, journal.UnknownResult
	}
	if !call.startedAt.IsZero() {
		finished.DurationMS = now.Sub(call.startedAt).Milliseconds()
	}
	return c.finish(call, call.route.Tool.Public, finished)
}

// refuse records the outcome of a call that never started.
func (c *callRunner) refuse(call *toolCall, name string, err error) []effect {
	finished := failed(err)
	finished.Outcome = journal.OutcomeRefused
	return c.finish(call, name, finished)
}

func (c *callRunner) finish(call *toolCall, name string, finished journal.ToolCallFinished) []effect {
	c.table.move(call, phaseFinishing)
	finished.CallID, finished.ParentCallID, finished.Name = call.id, c.parentOf(call.id), name
	if !c.rules.durable { // a store in memory does not decode its records
		finished = finished.Rendered()
	}
	c.sessions.annotate(&finished, c.log)
	finished.Parts = content.WithDigests(c.log.Started.Scope.Tenant, finished.Parts)
	if c.client != nil && finished.ParentCallID == "" && c.ending == nil {
		return c.journal.write(finished, journal.RunFinished{State: journal.StateCompleted}) // one append, because the client is waiting
	}
	return c.journal.write(finished)
}

// interruptedOutcome returns the outcome of a call that was in flight when its owner crashed.
func interruptedOutcome(call journal.Call) journal.Entry {
	return journal.ToolCallFinished{
		CallID: call.CallID, ParentCallID: call.ParentCallID, Name: call.Started.Name,
		Outcome: journal.OutcomeUnknown, Result: journal.UnknownResult,
		Error: &journal.Error{Kind: failure.KindOutcomeUnknown, Message: "the run was interrupted while the call was in flight"},
	}
}

// repeatable reports whether a tool's annotations allow a call to be made twice.
func repeatable(tool offer.Tool) bool { return tool.Class == narrow.ReadOnly || tool.Idempotent }
