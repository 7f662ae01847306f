package run

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// becomeActing routes every call of the answer that has not been routed: some
// are refused or answered at once, the others set out together. Of calls that had set
// out before the Run was taken up, some go on.
func (m *machine) becomeActing() []effect {
	if m.state == Acting {
		return nil
	}
	m.state = Acting
	var effects []effect
	for _, call := range m.log.Calls {
		switch {
		case call.Finished != nil || m.answering(call.CallID):
		case call.Started == nil:
			effects = append(effects, m.dispatch(call)...)
		case call.Wait != nil:
			m.hold(*call.Wait)
		case call.Task != nil:
			m.calls[call.CallID] = pollPlan(call)
			effects = append(effects, findTarget{purpose: forCall(call.CallID), server: m.server(call.Started.Server)})
		default:
			effects = append(effects, m.again(call)...)
		}
	}
	return effects
}

// dispatch narrows, gates and sets out one call.
func (m *machine) dispatch(call journal.Call) []effect {
	if wait := call.Wait; wait != nil && call.Decision == nil && wait.Reason == journal.ReasonApproval {
		m.hold(*wait)
		return nil
	}
	if m.log.Cut != "" {
		return m.refuse(call.CallID, call.Name, cutShort(m.log.Cut))
	}
	route, err := m.offer.Route(call.Name, call.Arguments, m.rules.tenant)
	if err != nil {
		return m.refuse(call.CallID, cmp.Or(route.Tool.Public, call.Name), err)
	}
	if err := cmp.Or(m.withheld(route.Tool), m.client.check(route)); err != nil {
		return m.refuse(call.CallID, route.Tool.Public, err)
	}
	if route.Output != nil {
		return m.readOutput(call.CallID, route)
	}
	if route.Program != nil {
		m.calls[call.CallID] = &plan{id: call.CallID, route: route, program: &program{}}
		return []effect{checkSandbox{call.CallID}}
	}
	if route.BuiltIn {
		return m.answerAtOnce(call.CallID, route)
	}
	if decision := call.Decision; decision != nil && !decision.Approved {
		return m.refuse(call.CallID, route.Tool.Public, deniedBy(route.Tool, *decision))
	}
	setOut := &plan{id: call.CallID, route: route}
	if call.Decision != nil {
		setOut.approved = call.Wait
	}
	return m.prepare(setOut)
}

// cutShort is why the calls of an answer are not made that was cut: nobody can tell whether
// their arguments are whole, and without some of them a tool may do more than was asked.
func cutShort(why string) error {
	return failure.New(failure.KindInvalidArguments, why+", so none of its calls was made; request them again, a few at a time", nil)
}

// answerAtOnce records a call of a built-in tool, whose answer is there.
func (m *machine) answerAtOnce(callID string, route offer.Route) []effect {
	return m.write(m.startOf(callID, route), journal.ToolCallFinished{
		CallID: callID, ParentCallID: m.parentOf(callID), Name: route.Tool.Public, Outcome: journal.OutcomeOK, Result: route.Answer,
	})
}

// again sets out a call that had started before the Run was taken up.
func (m *machine) again(call journal.Call) []effect {
	lost := m.lost[call.CallID]
	waits, retried := m.retried[call.CallID]
	delete(m.retried, call.CallID)
	route, err := m.offer.Route(call.Name, call.Arguments, m.rules.tenant)
	if lost && (err != nil || !repeatable(route.Tool)) {
		return m.write(lostOutcome(call))
	}
	setOut := &plan{id: call.CallID, route: route, started: m.continuedAt, lost: lost}
	if call.Resumable() {
		return m.runAgain(setOut, call, err)
	}
	if err == nil && route.Output != nil {
		m.calls[call.CallID] = setOut
		return []effect{m.send(setOut)}
	}
	if err != nil {
		setOut.route.Tool.Public = call.Started.Name
		return m.settleCall(setOut, m.continuedAt, failed(err))
	}
	setOut.waited = call.Approval
	if retried {
		setOut.resumes, setOut.waited, setOut.input = &waits, &waits.wait, answerOf(waits)
	}
	if !lost {
		m.outages.unsent.set(call.CallID, true)
	}
	return m.prepare(setOut)
}

// readOutput sets out the reading of a large result of this Run.
func (m *machine) readOutput(callID string, route offer.Route) []effect {
	if _, err := m.result(route.Output.Handle); err != nil {
		return m.refuse(callID, route.Tool.Public, err)
	}
	m.calls[callID] = &plan{id: callID, route: route}
	return m.write(m.startOf(callID, route))
}

// startOf is what the records say of a call that leaves.
func (m *machine) startOf(callID string, route offer.Route) journal.ToolCallStarted {
	started := journal.ToolCallStarted{
		CallID: callID, ParentCallID: m.parentOf(callID), Name: route.Tool.Public, Server: route.Tool.Server, Arguments: route.Arguments,
	}
	if route.Tool.Server != "" {
		started.Tool = route.Tool.Name
	}
	return started
}

func (m *machine) prepare(call *plan) []effect {
	m.calls[call.id] = call
	prepare := prepareCall{purpose: forCall(call.id), tool: call.route.Tool, arguments: call.route.Arguments}
	if definition := m.server(call.route.Tool.Server); definition != nil {
		prepare.server = definition
	}
	return []effect{prepare}
}

// lostOutcome is the end of a call of which nobody knows what became.
func lostOutcome(call journal.Call) journal.Entry {
	return journal.ToolCallFinished{
		CallID: call.CallID, ParentCallID: call.ParentCallID, Name: call.Started.Name,
		Outcome: journal.OutcomeUnknown, Result: journal.UnknownResult,
		Error: &journal.Error{Kind: failure.KindOutcomeUnknown, Message: interruptedSentence},
	}
}

// repeatable reports whether a tool's annotations say that a call may be made twice.
func repeatable(tool offer.Tool) bool { return tool.Class == narrow.ReadOnly || tool.Idempotent }

// onPrepared gates a call whose arguments fit and whose target is known, and writes
// its start; the call leaves once that is in the journal.
func (m *machine) onPrepared(callID string, target *messages.Target, verdict approval.Verdict, err error, now time.Time) []effect {
	call, open := m.calls[callID]
	if !open || m.ending != nil {
		return nil
	}
	if call.task != nil && err != nil {
		return m.onTaskResponse(call, &messages.CallDone{Failure: messages.FailureOf(err)}, now)
	}
	if effects, postponed := m.postpone(call, err, now); postponed {
		return effects
	}
	tool := call.route.Tool
	if call.sent() {
		if err == nil && call.task == nil {
			err = m.forbidden(call, verdict)
		}
		return m.onRekeyed(call, target, err)
	}
	if m.leaving && m.parentOf(callID) == "" {
		delete(m.calls, callID)
		return m.leave()
	}
	if err != nil {
		delete(m.calls, callID)
		return m.refuse(callID, tool.Public, err)
	}
	switch action, because := m.rules.approvals().Gate(tool.Public, tool.Class, verdict); {
	case action == approval.Deny:
		delete(m.calls, callID)
		return m.refuse(callID, tool.Public, deniedByPolicy(because))
	case action == approval.Allow || m.approves(call):
	case m.parentOf(callID) != "":
		return m.holdProgram(call, because, now)
	case !m.mayWait(journal.ReasonApproval):
		delete(m.calls, callID)
		return m.refuse(callID, tool.Public, m.heldBack(tool, because))
	default:
		m.hold(m.waitOf(journal.ReasonApproval, call, because, now))
		return m.rest()
	}
	call.target = target
	return m.write(m.startOf(callID, call.route))
}

// approves reports whether the approval that a call stands on is for the tool as it is
// defined now. It is void otherwise, and is asked for again.
func (m *machine) approves(call *plan) bool {
	return call.approved != nil && isFor(call.approved, call.route.Tool)
}

// onCallRecorded sends a call whose start is in the journal.
func (m *machine) onCallRecorded(entry journal.ToolCallStarted, at time.Time) []effect {
	call, open := m.calls[entry.CallID]
	switch {
	case !open && m.state == Finishing && !m.answering(entry.CallID):
		return m.finish(entry.CallID, entry.Name, time.Time{}, at, journal.ToolCallFinished{
			Outcome: journal.OutcomeError, Result: "The call was not sent, because the run ended.", Error: m.ending.Error,
		})
	case !open:
		return nil
	}
	call.started = at
	return []effect{m.send(call)}
}

// answering reports whether a call's outcome is on its way to the journal.
func (m *machine) answering(callID string) bool {
	return slices.ContainsFunc(slices.Concat(m.writing, m.queued), func(entry journal.Entry) bool {
		finished, ok := entry.(journal.ToolCallFinished)
		return ok && finished.CallID == callID
	})
}

func (m *machine) send(call *plan) effect {
	delete(m.outages.unsent, call.id)
	tool := call.route.Tool
	if call.program != nil {
		return m.runProgram(call)
	}
	if request := call.route.Output; request != nil {
		result, _ := m.result(request.Handle) // it existed when the call was recorded
		return readOutput{callID: call.id, text: result.Text, full: result.Full, request: *request}
	}
	if call.target == nil {
		return runHostTool{callID: call.id, name: tool.Name, arguments: call.route.Arguments, uninterruptible: tool.Uninterruptible}
	}
	return sendCall{
		callID: call.id, target: call.target, tool: tool.Name, arguments: call.route.Arguments, input: call.input,
		repeatable: call.input == nil && !call.lost && m.rules.trustAnnotations && repeatable(tool), timeout: m.server(tool.Server).Timeout,
		detach: m.survivesOutages() && m.parentOf(call.id) == "", task: call.task,
	}
}

// onCallDone takes the one answer of a server's call.
func (m *machine) onCallDone(done *messages.CallDone, now time.Time) []effect {
	call, open := m.calls[done.GetCallId()]
	if !open || !call.sent() || m.outages.unsent[call.id] {
		return nil
	}
	unsent := !done.GetSent() && done.GetResult() == nil
	switch {
	case call.task != nil, done.GetResult().GetTask() != nil:
		return m.onTaskResponse(call, done, now)
	case m.ending != nil && done.GetResult() == nil:
		if unsent && !call.lost {
			m.outages.unsent.set(call.id, true)
		}
		delete(m.calls, call.id)
		return m.flush()
	case done.GetStaleKey() && call.rekeyed < messages.MaxRekeys:
		call.rekeyed++
		return m.resend(call, 0)
	case unsent && done.GetFailure().GetLeaseExpired():
		return m.resend(call, leasePause)
	case unsent:
		if effects, postponed := m.postpone(call, done.GetFailure().Err(), now); postponed {
			return effects
		}
	}
	if m.parentOf(call.id) != "" {
		return m.settleCall(call, now, outcomeInProgram(call.route.Tool, done))
	}
	if wait := m.waitFor(call, done, now); wait != nil {
		m.hold(*wait)
		return m.rest()
	}
	return m.settleCall(call, now, outcomeOf(done, m.client == nil))
}

// waitFor is what a call waits for that its server did not carry out, nil for an
// answer that ends it: a person's consent, or input.
func (m *machine) waitFor(call *plan, done *messages.CallDone, now time.Time) *journal.Suspended {
	if m.ending != nil {
		return nil
	}
	if err := done.GetFailure().Err(); m.wantsConsent(err) {
		wait := m.waitOf(journal.ReasonAuthorization, call, err.Error(), now)
		return &wait
	}
	if asked := done.GetInputRequired(); asked != nil && m.mayWait(journal.ReasonInput) {
		wait := m.waitOf(journal.ReasonInput, call, "", now)
		wait.Input = inputFrom(asked)
		return &wait
	}
	return nil
}

// onRekeyed sends a call once more whose credential was rotated before it left.
func (m *machine) onRekeyed(call *plan, target *messages.Target, err error) []effect {
	if err != nil {
		return m.settleCall(call, call.started, failed(err))
	}
	call.target = target
	return []effect{m.send(call)}
}

// onHostToolDone takes the result of a host tool.
func (m *machine) onHostToolDone(callID string, result HostResult, err error, now time.Time) []effect {
	call, open := m.calls[callID]
	if !open || !call.sent() {
		return nil
	}
	if err != nil {
		return m.settleCall(call, now, failed(err))
	}
	return m.settleCall(call, now, journal.ToolCallFinished{
		Outcome: journal.OutcomeOK, Result: result.Text, Structured: result.Structured, Parts: result.Parts,
	})
}

func (m *machine) settleCall(call *plan, now time.Time, finished journal.ToolCallFinished) []effect {
	delete(m.calls, call.id)
	if call.lost && finished.Outcome == journal.OutcomeError && finished.Error.Kind != failure.KindMcpToolError {
		// The second attempt failed, which says nothing of the first.
		finished.Outcome, finished.Result = journal.OutcomeUnknown, journal.UnknownResult
	}
	return m.finish(call.id, call.route.Tool.Public, call.started, now, finished)
}

func (m *machine) refuse(callID, name string, err error) []effect {
	finished := failed(err)
	finished.Outcome = journal.OutcomeRefused
	return m.finish(callID, name, time.Time{}, time.Time{}, finished)
}

// finish writes a call's one outcome.
func (m *machine) finish(callID, name string, started, now time.Time, finished journal.ToolCallFinished) []effect {
	finished.CallID, finished.ParentCallID, finished.Name = callID, m.parentOf(callID), name
	if !m.rules.durable { // a store in memory does not decode its records
		finished = finished.Rendered()
	}
	m.sessions.annotate(&finished, m.log)
	finished.Parts = content.WithDigests(m.log.Started.Scope.Tenant, finished.Parts)
	if !started.IsZero() {
		finished.DurationMS = now.Sub(started).Milliseconds()
	}
	if m.client != nil && finished.ParentCallID == "" && m.ending == nil {
		return m.write(finished, journal.RunFinished{State: journal.StateCompleted}) // at once: its client waits
	}
	return m.write(finished)
}

func (m *machine) heldBack(tool offer.Tool, because string) error {
	reason := "which an in-memory run cannot wait for; " +
		"configure a durable store, or set approvals.selectors: []"
	if m.client != nil && m.rules.durable {
		reason = "which needs the approver role and a client that supports elicitation; it was not called"
	}
	return failure.New(failure.KindApprovalDenied, fmt.Sprintf(
		"%s is %s and %s requires approval, %s", tool.Public, tool.Class, because, reason), nil)
}

func deniedByPolicy(because string) error {
	return failure.New(failure.KindApprovalDenied, because, nil)
}

// deniedBy is what the model reads of a call that somebody denied.
func deniedBy(tool offer.Tool, decision journal.Resumed) error {
	sentence := fmt.Sprintf("%s denied the call of %s", decision.By, tool.Public)
	if decision.Why != "" {
		sentence += ": " + decision.Why
	}
	return failure.New(failure.KindApprovalDenied, sentence, nil)
}

// server returns the Spec's server of an alias, nil for none.
func (m *machine) server(alias string) *spec.Server {
	for i := range m.spec.MCPServers {
		if m.spec.MCPServers[i].Name == alias {
			return &m.spec.MCPServers[i]
		}
	}
	return nil
}
