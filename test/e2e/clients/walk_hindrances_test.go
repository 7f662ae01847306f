package clients_test

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// hindrances counts how often the users of some walks did not get what they had asked for, or had to act again.
type hindrances struct {
	messages int
	// refusals counts the rejected messages of a quiet walk, and the refused calls of Runs that were not cancelled.
	refusals int
	// These are parts of refusals. questions counts the calls of ask_user and connect_server, as when a message has ended their
	// wait. staleWrites counts the writes that the user's next message has stopped.
	questions, staleWrites int
	// holds and logins count the calls that have waited for an approver and for a login.
	holds, logins int
	// unknown counts the writes whose outcome is unknown.
	unknown    int
	failedRuns int
}

func (h *hindrances) add(more hindrances) {
	h.messages += more.messages
	h.refusals += more.refusals
	h.questions += more.questions
	h.staleWrites += more.staleWrites
	h.holds += more.holds
	h.logins += more.logins
	h.unknown += more.unknown
	h.failedRuns += more.failedRuns
}

func (h *hindrances) addRun(run *recordedRun) {
	h.messages += run.steeringMessages
	if run.start.Parent == nil && run.start.Retries == "" {
		h.messages++
	}
	if run.hasFailed() {
		h.failedRuns++
	}
	for _, call := range run.calls {
		if call.isHeld {
			h.holds++
		}
		if call.neededLogin {
			h.logins++
		}
		if call.isUnknownWrite() {
			h.unknown++
		}
		if call.outcome == journal.OutcomeRefused && !call.outlastedCancel {
			h.addRefusal(call)
		}
	}
}

func (h *hindrances) addRefusal(call *recordedCall) {
	h.refusals++
	switch {
	case call.name == "ask_user", call.name == "connect_server":
		h.questions++
	case call.rule == stale.ByMessage:
		h.staleWrites++
	}
}

func (h *hindrances) String() string {
	perThousand := func(count int) float64 { return 1000 * float64(count) / float64(max(h.messages, 1)) }
	refusals := fmt.Sprintf("%.1f refusals (%.1f of questions, %.1f of writes after a new message)",
		perThousand(h.refusals), perThousand(h.questions), perThousand(h.staleWrites))
	const format = "%d messages; for each 1,000: %.1f holds, %s, %.1f unknown outcomes, %.1f failed Runs, %.1f logins"
	return fmt.Sprintf(format, h.messages,
		perThousand(h.holds), refusals, perThousand(h.unknown), perThousand(h.failedRuns), perThousand(h.logins))
}

// recordedRun is what a Run's records show. It uses only fields that the last release writes too.
type recordedRun struct {
	start            journal.RunStarted
	end              journal.RunFinished
	steeringMessages int
	calls            []*recordedCall
	// Each time is zero until the Run has such a record. turnAt is the start of the latest turn.
	turnAt, cancelledAt, finishedAt time.Time
}

type recordedCall struct {
	run                 *recordedRun
	id, name, arguments string
	// turnAt is the start of the turn in which the model requested the call.
	turnAt time.Time
	// start is nil unless the call has started.
	start               *journal.ToolCallStarted
	startedAt           time.Time
	finishedAt          time.Time
	isHeld, neededLogin bool
	outcome             journal.Outcome
	// rule is the rule that has refused the call, if any.
	rule string
	// hasResult means that the outcome is the tool's own, even if that is an error.
	hasResult bool
	// outlastedCancel means that the call had no outcome when its Run was cancelled.
	outlastedCancel bool
}

func (r *recordedRun) hasFailed() bool {
	return r.end.State == journal.StateFailed || r.end.State == journal.StateAbandoned
}

func (r *recordedRun) apply(record journal.Record) {
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		r.start = entry
	case journal.MessageReceived:
		r.steeringMessages++
	case journal.TurnStarted:
		r.turnAt = record.At
	case journal.CancelRequested:
		if r.cancelledAt.IsZero() {
			r.cancelledAt = record.At
		}
	case journal.Suspended:
		if entry.Origin == (journal.Origin{}) { // otherwise a sub-agent's records have the same wait
			call := r.call(entry.CallID, entry.Name, entry.Arguments)
			call.isHeld = call.isHeld || entry.Reason == journal.ReasonApproval
			call.neededLogin = call.neededLogin || entry.Reason == journal.ReasonAuthorization
		}
	case journal.ToolCallStarted:
		call := r.call(entry.CallID, entry.Name, entry.Arguments)
		call.start = &entry
		call.startedAt = record.At
	case journal.ToolCallFinished:
		call := r.call(entry.CallID, entry.Name, nil)
		call.outcome = entry.Outcome
		call.finishedAt = record.At
		call.rule = entry.Rule
		call.hasResult = entry.Outcome == journal.OutcomeOK || (entry.Error != nil && entry.Error.Kind == failure.KindMcpToolError)
		call.outlastedCancel = !r.cancelledAt.IsZero()
	case journal.RunFinished:
		r.end = entry
		r.finishedAt = record.At
	}
}

// call returns the call with an ID, which it adds if it is new.
func (r *recordedRun) call(id, name string, arguments []byte) *recordedCall {
	for _, call := range r.calls {
		if call.id == id {
			return call
		}
	}
	call := &recordedCall{run: r, id: id, name: name, arguments: string(arguments), turnAt: r.turnAt}
	r.calls = append(r.calls, call)
	return call
}

// isUnknownWrite also reports true for a sub-agent whose result is unknown, because it may have made any write.
func (c *recordedCall) isUnknownWrite() bool {
	if c.outcome != journal.OutcomeUnknown || c.start == nil {
		return false
	}
	return c.start.Child != "" || (c.start.Server != "" && c.start.Class != string(narrow.ReadOnly))
}

func (c *recordedCall) String() string { return fmt.Sprintf("%s %s (%s)", c.name, c.arguments, c.id) }

// hindrances counts those of a walk with faults.
func (l *walkLog) hindrances() (counts hindrances) {
	defer l.lock()()
	for _, run := range l.runs {
		counts.addRun(&run.recorded)
	}
	return counts
}
