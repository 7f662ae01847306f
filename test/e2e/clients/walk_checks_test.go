package clients_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// walkOmitted is a value in the results of the tool find that the Spec omits.
const walkOmitted = "078-05-1120"

// checkRequest checks a request when the model receives it.
func (l *walkLog) checkRequest(request model.Request, read walkReading) {
	defer l.lock()()
	for _, id := range slices.Concat(read.messages, read.writes) {
		if strings.HasPrefix(id, "bob") != (request.Principal == "bob") {
			l.fail("a request of %s shows %s", request.Principal, id)
		}
	}
	for _, message := range request.Messages {
		if strings.Contains(message.Text, walkOmitted) {
			l.fail("a request shows an omitted value: %s", message.Text)
		}
	}
	if request.Spec == "helper" {
		return
	}
	for _, id := range read.messages {
		if slices.Contains(l.withoutKeptAttempt(read.messages, l.edits[id]), l.edits[id]) {
			l.fail("a request has both %s and its edit %s", l.edits[id], id)
		}
	}
	// A request does not name its Run, and two Runs may work on the same message. It must be right for one of them.
	problem := fmt.Sprintf("no Run has the messages %v and the stopped responses %q", read.messages, read.cutOff)
	for _, run := range l.runs {
		mayHaveSent := run.thinking && run.finished > l.moment && run.root == run
		if !mayHaveSent || !run.shows(read) {
			continue
		}
		missing := l.missingWrite(run, read)
		if missing == nil {
			return
		}
		problem = fmt.Sprintf("the request for %v omits %s, whose outcome is %s", read.messages, missing, missing.outcome)
	}
	l.fail("%s", problem)
}

// shows reports whether a request has the messages and the stopped responses of the Run's branch, once and in order. They may
// start after a deleted Run. A retry omits the stopped response of the Run that it retries.
func (r *walkRun) shows(read walkReading) bool {
	messages := r.messages[:r.shown]
	var cutOff []string
	matches := func() bool { return slices.Equal(messages, read.messages) && slices.Equal(cutOff, read.cutOff) }
	for later := r; later.previous != nil; later = later.previous {
		earlier := later.previous
		if earlier.deleting != never && matches() {
			return true
		}
		messages = slices.Concat(earlier.messages, messages)
		if earlier.incomplete != "" && later.start.Retries == "" {
			cutOff = slices.Insert(cutOff, 0, earlier.incomplete)
		}
	}
	return matches()
}

// checkStoppedTexts checks that exactly one Run has kept the text of each response that the user has stopped.
func (l *walkLog) checkStoppedTexts() {
	defer l.lock()()
	kept := map[string]int{}
	for _, run := range l.runs {
		kept[run.incomplete]++
	}
	for _, text := range l.stoppedTexts {
		if kept[text] != 1 {
			l.fail("%d Runs have kept the stopped response %q", kept[text], text)
		}
	}
}

func (r *walkRun) continues(earlier *walkRun) bool {
	return r.previous != nil && (r.previous == earlier || r.previous.continues(earlier))
}

// sameConversation returns the refunds of a Run's conversation. Each user has one conversation with the agent that makes
// refunds. Chats with the agent "reader" are other conversations, and have no refunds.
func (l *walkLog) sameConversation(run *walkRun) []*walkCall {
	return slices.DeleteFunc(slices.Clone(l.calls), func(call *walkCall) bool {
		return call.run.start.Scope != run.start.Scope || call.run.root.start.Spec != run.root.start.Spec
	})
}

// missingWrite returns a write that a request must show or list, and does not.
func (l *walkLog) missingWrite(run *walkRun, read walkReading) *walkCall {
	if strings.Contains(read.text, "unlisted_calls") {
		return nil
	}
	unmatched := slices.Clone(read.writes)
	for _, call := range l.sameConversation(run) {
		maker := call.run.root
		isDue := call.finished < run.sent || run.continues(maker) || (maker == run && call.finished < run.turn)
		if call.received == never || !isDue || maker.deleting != never {
			continue
		}
		i := slices.Index(unmatched, call.order())
		if i < 0 {
			return call
		}
		unmatched = slices.Delete(unmatched, i, i+1)
	}
	return nil
}

// checkRunsRest checks that every Run ends or waits for a person.
func (w *walkWorld) checkRunsRest() {
	var busy []string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		w.settle()
		runs := w.do("ops", "GET /v1/runs?limit=200", "").Get("runs").Array()
		waits := slices.ContainsFunc(runs, func(run gjson.Result) bool { return run.Get("status").Str == "suspended" })
		busy = nil
		for _, run := range runs {
			status := journal.Status(run.Get("status").Str)
			isQueued := waits && run.Get("waits_for").Str == string(journal.DependencyConversation)
			if !status.Ended() && status != journal.StatusSuspended && !isQueued {
				busy = append(busy, run.Raw)
			}
		}
		if len(busy) == 0 {
			return
		}
	}
	w.report("these Runs neither end nor wait for a person: %v", busy)
}

// checkResults checks that the result of each Run lists its lost writes, and those of the Runs that it retries.
func (w *walkWorld) checkResults() {
	want := map[string][]string{}
	unlock := w.lock()
	for _, run := range w.runs {
		for part := run; part != nil && run.finished != never && run.deleting == never; part = w.runs[part.start.Retries] {
			for _, call := range w.calls {
				switch {
				case call.run.root != part:
				case call.run.finished > part.finished: // the Run never got this sub-agent's report
					want[run.id] = append(want[run.id], call.run.start.Parent.CallID)
				case call.outcome == journal.OutcomeUnknown:
					want[run.id] = append(want[run.id], call.id)
				}
			}
		}
	}
	unlock()
	for id, calls := range want {
		listed := w.do("ops", "GET /v1/runs/"+id, "").Get("unknown_calls.#.call_id").Raw
		for _, call := range calls {
			if !strings.Contains(listed, `"`+call+`"`) {
				w.report("the unknown_calls of a Run are %q, without %s", listed, call)
			}
		}
	}
}

// checkCalls checks the server's log at the end of a walk.
func (l *walkLog) checkCalls() {
	defer l.lock()()
	for _, call := range l.calls {
		if call.wait != nil {
			l.checkWait(call)
		}
		if call.received == never {
			continue
		}
		if call.outcome != journal.OutcomeOK && call.outcome != journal.OutcomeUnknown {
			l.fail("the server received %s, whose outcome is %q", call, call.outcome)
		}
		if call.wait == nil {
			l.checkUndecided(call)
		} else if !slices.Contains(l.approvals[call.id], call.arguments) {
			l.fail("the server received %s, but the user approved %v", call.arguments, l.approvals[call.id])
		} else if !call.showsTotal {
			l.checkFitsTotal(call)
		}
	}
	for _, earlier := range l.runs {
		for _, later := range l.runs {
			areRivals := earlier.replaces && later.replaces && earlier.sent == later.sent && earlier.started < later.started
			if areRivals && earlier.stopped > later.started {
				l.fail("the simultaneous replacements %v and %v both ran", earlier.messages, later.messages)
			}
		}
	}
}

// lostBefore returns the lost writes that the gate must know when it decides on a call, in the order of their starts. The
// others are simultaneous with it, or deleted.
func (l *walkLog) lostBefore(call *walkCall) (lost []*walkCall) {
	run := call.run.root
	for _, earlier := range l.sameConversation(run) {
		maker := earlier.run.root
		isKnown := earlier.finished < run.sent || run.continues(maker) || (maker.stopped < run.started && run.replaces && maker.sent < run.sent)
		if maker == run {
			isKnown = earlier.finished < call.asked && (earlier.run == call.run || earlier.finished < call.informed)
		}
		if isKnown && earlier.outcome == journal.OutcomeUnknown && earlier.started < call.asked && maker.deleting == never {
			lost = append(lost, earlier)
		}
	}
	slices.SortFunc(lost, func(a, b *walkCall) int { return a.started - b.started })
	return lost
}

// approvedBefore returns the approved calls of a conversation that started before a tick, in that order.
func (l *walkLog) approvedBefore(run *walkRun, before tick) []*walkCall {
	approved := slices.DeleteFunc(l.sameConversation(run), func(call *walkCall) bool { return call.wait == nil || call.started >= before })
	slices.SortFunc(approved, func(a, b *walkCall) int { return a.started - b.started })
	return approved
}

// wasShown reports whether a held call's approver was shown a lost call, so that the approval may have cleared it. A call
// that waits a second time, as for a total, also shows the calls that were lost since its first wait.
func (c *walkCall) wasShown(lost *walkCall) bool {
	return c.held > lost.started || (c.heldAgain > lost.finished && strings.Contains(c.lastReason, lost.order()))
}

// checkUndecided checks that a call which was sent without an approval needed none.
func (l *walkLog) checkUndecided(call *walkCall) {
	approved := l.approvedBefore(call.run, call.started)
	for _, lost := range l.lostBefore(call) {
		i := slices.IndexFunc(approved, func(repeat *walkCall) bool { return repeat.wasShown(lost) })
		if i < 0 {
			l.fail("%s was sent without a decision, although %s was lost", call, lost)
			break
		}
		approved = slices.Delete(approved, i, i+1)
	}
	total := l.correctedBy(call, call.asked)
	for _, other := range l.sameConversation(call.run) {
		isCounted := other.started < call.asked || (other.wait == nil && other.started <= call.started)
		if other.received != never && isCounted {
			total += gjson.Get(other.arguments, "amount").Float()
		}
	}
	// A call is counted shortly before its start is recorded, so another that started just before it may be counted after it.
	if total > walkTotal && !l.hasSimultaneousApproval(call) {
		l.fail("%s raised the total to %g without a decision", call, total)
	}
}

// checkFitsTotal checks that an approved call, whose approver was not shown the total, did not exceed it.
func (l *walkLog) checkFitsTotal(call *walkCall) {
	total := l.correctedBy(call, call.decided)
	for _, other := range l.sameConversation(call.run) {
		if other == call || (other.received != never && other.started < call.decided) {
			total += gjson.Get(other.arguments, "amount").Float()
		}
	}
	if total > walkTotal {
		l.fail("%s raised the total to %g, although its wait did not name it", call, total)
	}
}

// correctedBy returns the least that corrections had added to the total when a call was counted, which was after since.
func (l *walkLog) correctedBy(call *walkCall, since tick) (sum float64) {
	for at, difference := range l.corrections {
		if call.run.start.Scope.Principal == "ann" && (at < since || (difference < 0 && at < call.started)) {
			sum += difference
		}
	}
	return sum
}

func (l *walkLog) hasSimultaneousApproval(call *walkCall) bool {
	return slices.ContainsFunc(l.calls, func(other *walkCall) bool {
		return other.wait != nil && other.started < call.started && other.finished > call.asked && other.started > call.run.root.sent
	})
}

// checkWait checks that a call was not held needlessly, and what its approver was shown.
func (l *walkLog) checkWait(call *walkCall) {
	run := call.run.root
	approved := l.approvedBefore(run, call.held)
	for _, lost := range l.lostBefore(call) {
		mayBeCleared := slices.ContainsFunc(approved, func(repeat *walkCall) bool { return repeat.wasShown(lost) })
		if !mayBeCleared && !strings.Contains(call.wait.Because, lost.order()) && !strings.Contains(call.wait.Because, " more") {
			l.fail("the approver of %s is not shown %s: %s", call, lost, call.wait.Because)
		}
	}
	encoded, _ := json.Marshal(call.wait.Unknown)
	for _, shown := range append(gjson.GetBytes(encoded, "calls").Array(), gjson.ParseBytes(encoded)) {
		if maker := l.runs[shown.Get("run_id").Str]; maker != nil && maker.root.deleted < run.sent && shown.Get("arguments").Exists() {
			l.fail("the approver of %s is shown the arguments of a deleted Run: %s", call, shown.Raw)
		}
	}
	if call.wait.Rule == "after-unknown" && !l.mayHaveOpenCall(call) && !l.repeatsStoppedWrite(call) {
		l.fail("%s was held, although no earlier call is open: %s", call, call.wait.Because)
	}
}

// repeatsStoppedWrite reports whether a held call equals a write that was in flight when its Run was cancelled.
func (l *walkLog) repeatsStoppedWrite(call *walkCall) bool {
	return slices.ContainsFunc(l.sameConversation(call.run), func(earlier *walkCall) bool {
		stop := earlier.run.stopped
		wasStopped := earlier.started < stop && stop < earlier.finished && stop < call.held
		return wasStopped && earlier.arguments == rawjson.Canonical(call.wait.Arguments)
	})
}

// mayHaveOpenCall reports false if no call before the given one can be open: none was lost or in flight, or only one was, and
// an approver who saw it has approved its repeat.
//
// Suppose that the refund of m0a is lost, and an approver then allows that of m1a. This releases the refunds of other orders, but
// a second refund of m0a must still wait. So if the given call equals the lost one, the approved call must equal it too.
func (l *walkLog) mayHaveOpenCall(call *walkCall) bool {
	run := call.run.root
	suspects := slices.DeleteFunc(l.sameConversation(run), func(earlier *walkCall) bool {
		maker := earlier.run.root
		wasInFlight := maker != run && (earlier.finished > run.sent || maker.deleting != never)
		return earlier.started > call.held || (earlier.outcome != journal.OutcomeUnknown && !wasInFlight)
	})
	if len(suspects) != 1 {
		return len(suspects) > 1
	}
	lost := suspects[0]
	equalsLost := rawjson.Canonical(call.wait.Arguments) == lost.arguments
	return !slices.ContainsFunc(l.approvedBefore(run, run.sent), func(repeat *walkCall) bool {
		if equalsLost && repeat.arguments != lost.arguments {
			return false
		}
		return repeat.wait.Unknown != nil && repeat.wait.Unknown.RunID == lost.run.id &&
			repeat.held > lost.started && repeat.run.root.deleting == never && l.isOnlyUnknown(lost)
	})
}

// isOnlyUnknown reports whether no other call of a Run can have been shown to an approver in place of the given one.
func (l *walkLog) isOnlyUnknown(call *walkCall) bool {
	return !slices.ContainsFunc(l.calls, func(other *walkCall) bool { return other != call && other.run == call.run && other.wait == nil })
}
