package run

import (
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/journal"
)

// proceed determines the Run's next step from the journal and starts it, unless that step is already in
// progress. No other method chooses the next step, so a resumed Run behaves like one that never stopped.
//
// Several conditions can be true at the same time, and the first one wins. The cases up to mustWait end the Run or
// interrupt it, so they all precede the ordinary turn, which starts at needsNextTurn.
func (m *machine) proceed() {
	if m.ending != nil || m.hasStopped() || !m.journal.isCurrent() {
		return
	}
	overrun := budget.Overrun(m.spec.Limits, budget.SpentByTree(m.log))
	missingStore := m.missingStoreError()
	revoked := m.checkSpec()
	switch {
	case m.hasReportedNearLimit():
		// The report was the Run's last turn, and may not be stored yet; see [journalWriter.hasQueuedReport]. The Run
		// therefore ends even during a handover. The later cases would take the report for a final answer.
		m.fail(m.turn.limitError())

	case m.isHandingOver():
		// This process is releasing the Run, and the next owner will choose its next step from the journal. That includes
		// a Run that waits for a retry, which the next case would keep here.
		m.waits.handOver()

	case m.keepsWaitingForRetry():
		// The journal lists the postponed calls as unsent until the Run claims itself again, so no later case may continue
		// it. The Run waits in this actor, unless the queue of its rate limit was full.
		m.waits.suspendIfIdle()

	case overrun != nil:
		// The final response may itself have exceeded the budget. The Run must then fail, although hasFinalAnswer is true.
		m.failOverBudget(overrun)

	case m.hasFinishedClientCall():
		// A client's Run has no model, so needsNextTurn must not start a turn after its only call.
		m.end(journal.StateCompleted, nil)

	case m.hasReportedAtTurnLimit():
		// The next two cases would take the report for a final response. Whatever it contains, the Run's error is the limit.
		m.fail(m.turn.limitError())

	case m.hasTruncatedAnswer():
		// hasFinalAnswer does not check for truncation, and would complete the Run with part of an answer.
		m.fail(failure.New(failure.KindModelError, "the model's final response is incomplete: "+m.log.Cut, nil))

	case m.hasFinalAnswer():
		// No work is left. So the Run completes even if the cases below would stop it, because it is overdue or too large, or
		// because its process is shutting down.
		m.end(journal.StateCompleted, nil)

	case revoked != nil && !m.hasWriteInFlight():
		// Most cases below would contact a server or the model; see revoked.go.
		m.failAsRevoked(revoked)

	case missingStore != nil:
		// The cases below would let the model continue without its write; see unapproved.go.
		m.fail(missingStore)

	case m.isOverdue():
		// The remaining time belongs to this sub-agent's parent, so it is too late for the report that the next case prepares.
		m.onDeadline()

	case m.calls.hasWaitedTooLong():
		// The ordinary turn would contact the unavailable server again, and use up the time that is reserved for the report.
		m.calls.abandonUnsent()

	case m.hasFinishedAwaitedRequest():
		// The response has not ended the Run in a case above. Its process is shutting down, so the next owner must start the
		// calls or the retry that the cases below would start.
		m.waits.onHandOver()
		m.waits.handOver()

	case m.isTooLarge():
		// Each case below keeps the Run going, and its records could only grow.
		m.fail(runlog.TooLarge(m.rules.maxBytes))

	case m.turn.mustWait():
		// The Run is still resolving or thinking. The cases below would assume that this step is in progress, and would never
		// record its wait.
		m.waits.suspendIfIdle()

	case m.needsNextTurn():
		// The ordinary turn starts here. A new turn gets its own offer, so the next case need not restore a finished turn's.
		m.turn.next()

	case m.lacksOffer():
		// Both the model request and the calls need the turn's offer.
		m.turn.becomeResolving()

	case m.needsResponse():
		// The Run is also thinking while its request is in flight. The next case would unload it before the response arrives.
		m.turn.becomeThinking()

	case m.waits.mustYield(stateThinking):
		// The results of the calls will need memory, so the Run yields before it sends them.
		m.waits.yield()

	default:
		m.calls.becomeActing()
		m.calls.advanceOrder()
		m.waits.suspendIfIdle()
	}
}

// hasReportedNearLimit reports whether the model has responded in the turn that a Run takes just before its deadline or the
// end of its budget; see nearlimit.go.
func (m *machine) hasReportedNearLimit() bool { return m.log.Answered && m.log.WrapUp != "" }

// keepsWaitingForRetry reports whether the Run waits in this actor for a recorded retry. An overdue sub-agent stops waiting,
// because it must end.
func (m *machine) keepsWaitingForRetry() bool { return m.waits.awaitsRetry && !m.isOverdue() }

// hasFinishedClientCall reports whether the Run belongs to a [Client], and its call has an outcome.
func (m *machine) hasFinishedClientCall() bool { return m.hasClient() && m.hasFinishedTurn() }

// hasReportedAtTurnLimit reports whether the model has responded in the extra turn after max_turns; see wrapup.go.
func (m *machine) hasReportedAtTurnLimit() bool {
	return m.log.Answered && modelcall.WrapsUp(&m.spec, m.log.Turn)
}

// hasTruncatedAnswer reports whether the model's response requests no calls, and the endpoint has truncated it.
func (m *machine) hasTruncatedAnswer() bool { return m.hasResponseWithoutCalls() && m.log.Cut != "" }

// hasFinalAnswer reports whether the model's response needs no further turn: it requests no calls, the output schema has not
// rejected it, and the model has read all of the user's messages.
func (m *machine) hasFinalAnswer() bool {
	return m.hasResponseWithoutCalls() && !m.log.OutputRejected && len(m.log.Unread) == 0
}

func (m *machine) hasResponseWithoutCalls() bool { return m.log.Answered && len(m.log.Calls) == 0 }

// hasFinishedAwaitedRequest reports whether [FinishAnswers] has let the Run wait for a model request, and that request has ended,
// with or without a response.
func (m *machine) hasFinishedAwaitedRequest() bool {
	return m.waits.awaitsResponse && (m.log.Answered || m.state != stateThinking)
}

// isTooLarge reports whether the Run's records exceed the maximum size of a Run, if that limit applies.
func (m *machine) isTooLarge() bool {
	return m.rules.hasRoom != nil && m.journal.bytes > m.rules.maxBytes
}

// needsNextTurn reports whether the Run has not started a turn yet, or has finished its current one.
func (m *machine) needsNextTurn() bool { return m.log.Turn == 0 || m.hasFinishedTurn() }

// hasFinishedTurn reports whether the current turn has a response, and each of its calls has an outcome.
func (m *machine) hasFinishedTurn() bool { return m.log.Answered && m.log.Settled() }

// lacksOffer reports whether the Run must list the tools again to continue its turn, as after a restart or a retry.
func (m *machine) lacksOffer() bool { return m.turn.offerTurn != m.log.Turn }

// needsResponse reports whether the model has yet to respond in the current turn.
func (m *machine) needsResponse() bool { return !m.log.Answered }
