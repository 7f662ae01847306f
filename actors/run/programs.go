package run

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// beneath stands between the id of the call that runs a program and the number of a call
// that the program makes. No call of the model's has it in its id.
const beneath = "/"

// leftBehind is how long the calls are waited for that a program made and did not.
const leftBehind = 5 * time.Second

// program is a program that runs, beside its call.
type program struct {
	// asked counts its calls.
	asked int
	// recorded is what an earlier run of it has asked for, by number, and replay the
	// outcomes that it is not told yet, in the order in which they were recorded; those
	// that come meanwhile wait behind them.
	recorded map[int]journal.Call
	replay   []int
	// unavailable is the names that the Spec binds and that could not be called.
	unavailable []string
	// suspended says that it is ended because a call of it is held, diverged that it is
	// because it has taken another way than before, and how.
	suspended bool
	diverged  string
	// ended is how it ended; nil while it runs.
	ended *programDone
}

func nestedID(parent string, n int) string { return parent + beneath + strconv.Itoa(n) }

// parentOf is the call whose program made a call, "" for one of the model's own, which
// the log knows: earlier versions left it an id that looks like a program's call.
func (m *machine) parentOf(callID string) string {
	if call := m.log.Call(callID); call != nil {
		return call.ParentCallID
	}
	parent, _ := numberOf(callID)
	return parent
}

// numberOf takes apart the id of a program's call; 0 for any other.
func numberOf(callID string) (parent string, n int) {
	if at := strings.LastIndex(callID, beneath); at >= 0 {
		n, _ = strconv.Atoi(callID[at+len(beneath):])
		parent = callID[:at]
	}
	return parent, n
}

// onSandboxChecked writes the start of a program's call, where there is a sandbox for it.
func (m *machine) onSandboxChecked(callID string, err error) []effect {
	call, open := m.calls[callID]
	switch {
	case !open || call.sent():
		return nil
	case m.leaving:
		delete(m.calls, callID)
		return m.leave()
	case err != nil:
		delete(m.calls, callID)
		return m.refuse(callID, call.route.Tool.Public, err)
	default:
		return m.write(m.startOf(callID, call.route))
	}
}

func (m *machine) runProgram(call *plan) effect {
	bound := m.offer.Bind(*call.route.Program, m.rules.tenant)
	call.program.unavailable = bound.Unavailable
	return runProgram{call.id, sandbox.Program{Code: bound.Code, Bindings: bound.Bindings}}
}

// runAgain runs a program again that waited, unless nothing of what it waits for is
// decided.
func (m *machine) runAgain(call *plan, logged journal.Call, err error) []effect {
	decided := slices.ContainsFunc(logged.Nested, func(nested journal.Call) bool { return nested.Decision != nil })
	if err == nil && !decided {
		for _, nested := range logged.Nested {
			if nested.Finished == nil {
				m.hold(*nested.Wait)
			}
		}
		return nil
	}
	if err != nil {
		call.route.Tool.Public = logged.Started.Name
		m.queued = append(m.queued, journal.SettlePrograms(logged, recorded(err))...)
		return m.settleCall(call, m.continuedAt, failed(err))
	}
	call.program = &program{recorded: map[int]journal.Call{}}
	for _, nested := range logged.Nested {
		_, n := numberOf(nested.CallID)
		call.program.recorded[n] = nested
		if nested.Finished != nil {
			call.program.replay = append(call.program.replay, n)
		}
	}
	slices.SortFunc(call.program.replay, func(a, b int) int {
		return cmp.Compare(call.program.recorded[a].FinishedSeq, call.program.recorded[b].FinishedSeq)
	})
	m.calls[call.id] = call
	return []effect{m.send(call)}
}

// onProgramAsked takes a call that a program makes: it is routed, narrowed and gated as
// the model's own. One that an earlier run of the program has made is answered from the
// records.
func (m *machine) onProgramAsked(callID string, n int, name string, arguments json.RawMessage) []effect {
	call, open := m.calls[callID]
	if !open || call.program == nil || call.program.ended != nil || call.program.suspended || call.program.diverged != "" {
		return nil
	}
	p := call.program
	p.asked = n
	before, known := p.recorded[n]
	if known && !sameCall(before, name, arguments) {
		p.diverged = fmt.Sprintf("its call %d changed from %s to %s, or has different arguments", n, before.Name, shortened(name))
		return []effect{endProgram{callID}}
	}
	var effects []effect
	if !known || before.Finished == nil {
		effects = m.dispatchNested(callID, n, name, arguments, before)
	}
	effects = append(m.replayed(call), effects...)
	if m.waits(callID) && !p.suspended && !p.decidedAhead() {
		p.suspended = true
		effects = append(effects, endProgram{callID})
	}
	return effects
}

// replayed tells a program the outcomes that it was told before, in the order in which
// they were recorded and not before it has asked for all that it had asked for by then:
// so a program whose way depends on that order takes it again.
func (m *machine) replayed(call *plan) (effects []effect) {
	p := call.program
	for len(p.replay) > 0 {
		next := p.recorded[p.replay[0]]
		for n, other := range p.recorded {
			if n > p.asked && other.AskedSeq <= next.FinishedSeq {
				return effects
			}
		}
		effects = append(effects, answerProgram{call.id, p.replay[0], next.Finished, next.FinishedSeq})
		p.replay = p.replay[1:]
	}
	return effects
}

// dispatchNested sets out a program's call, which may have been decided.
func (m *machine) dispatchNested(parent string, n int, name string, arguments json.RawMessage, before journal.Call) []effect {
	id := nestedID(parent, n)
	if wait := before.Wait; wait != nil && before.Decision == nil {
		return m.suspendProgram(*wait)
	}
	route, err := m.offer.RouteBinding(name, string(arguments), m.rules.tenant)
	if err == nil {
		err = m.withheld(route.Tool)
	}
	switch {
	case err != nil:
		return m.refuse(id, shortened(name), err)
	case before.Decision != nil && !before.Decision.Approved:
		return m.refuse(id, route.Tool.Public, deniedBy(route.Tool, *before.Decision))
	case route.Output != nil:
		return m.readOutput(id, route)
	case route.BuiltIn:
		return m.answerAtOnce(id, route)
	}
	setOut := &plan{id: id, route: route, asked: m.log.Seq + 1}
	if before.Decision != nil {
		setOut.approved = before.Wait
		setOut.route.Arguments = before.Wait.Arguments // as somebody has read them
	}
	return m.prepare(setOut)
}

// holdProgram does with a program's call that somebody has to agree to what the Spec says.
func (m *machine) holdProgram(call *plan, because string, now time.Time) []effect {
	tool := call.route.Tool
	if m.spec.CodeExecution.Approvals == spec.ApprovalsSuspend && m.mayWait(journal.ReasonApproval) {
		return m.suspendProgram(m.waitOf(journal.ReasonApproval, call, because, now))
	}
	delete(m.calls, call.id)
	return m.refuse(call.id, tool.Public, failure.New(failure.KindApprovalRequiredInProgram, fmt.Sprintf(
		"%s is %s and %s requires approval, which a program cannot wait for; it was not called: call it yourself, outside of a program",
		tool.Public, tool.Class, because), nil))
}

// suspendProgram has a program wait for a decision on a call of it: it is ended, and run
// again once there is one. What it has under way goes on and is recorded; what is decided
// already and was asked for beside this call, it asks for first.
func (m *machine) suspendProgram(wait journal.Suspended) []effect {
	m.hold(wait)
	var effects []effect
	if call, open := m.calls[wait.ParentCallID]; open && !call.program.suspended && !call.program.decidedAhead() {
		call.program.suspended = true
		effects = []effect{endProgram{call.id}}
	}
	return append(effects, m.rest()...)
}

// decidedAhead reports whether a call that a program has not asked for again is decided.
func (p *program) decidedAhead() bool {
	for n, before := range p.recorded {
		if n > p.asked && before.Decision != nil && before.Finished == nil {
			return true
		}
	}
	return false
}

// waits reports whether a call of a program is held.
func (m *machine) waits(parent string) bool {
	for _, wait := range m.held {
		if wait.ParentCallID == parent {
			return true
		}
	}
	return false
}

// onOutcomeRecorded tells a program the outcome of its call, now that it is in the
// journal.
func (m *machine) onOutcomeRecorded(entry journal.ToolCallFinished, at time.Time) []effect {
	call, open := m.calls[entry.ParentCallID]
	if !open || call.program == nil {
		return nil
	}
	if call.program.ended != nil {
		return m.finishProgram(call, at)
	}
	_, n := numberOf(entry.CallID)
	if p := call.program; len(p.replay) > 0 {
		p.recorded[n] = *m.log.Call(entry.CallID)
		p.replay = append(p.replay, n)
		return m.replayed(call)
	}
	return []effect{answerProgram{call.id, n, &entry, m.log.Seq}}
}

// answerFor is what a program learns of its call.
func answerFor(finished journal.ToolCallFinished) sandbox.Answer {
	if finished.Outcome == journal.OutcomeOK {
		return sandbox.Answer{Text: finished.Result, Structured: finished.Structured}
	}
	answer := sandbox.Answer{Kind: string(failure.KindOutcomeUnknown), Text: finished.Result}
	if finished.Error != nil {
		answer.Kind, answer.Text = string(finished.Error.Kind), finished.Error.Message
	}
	return answer
}

// outcomeInProgram is what an answer of a connection means for a program's call: nobody
// can answer a server that asks while a program waits.
func outcomeInProgram(tool offer.Tool, done *messages.CallDone) journal.ToolCallFinished {
	if done.GetInputRequired() != nil || failure.KindOf(done.GetFailure().Err()) == failure.KindMcpInputRequiredError {
		return failed(failure.New(failure.KindInputRequiredInProgram, fmt.Sprintf(
			"%s requested input, which a program cannot provide: call it yourself, outside of a program", tool.Public), nil))
	}
	return outcomeOf(done, false)
}

// onProgramDone takes the end of a program. What it asked for and has not left is refused;
// what has left is waited for, because it has an outcome.
func (m *machine) onProgramDone(done programDone, now time.Time) []effect {
	call, open := m.calls[done.callID]
	if !open || call.program == nil || call.program.ended != nil {
		return nil
	}
	if call.program.diverged == "" && m.waits(done.callID) {
		delete(m.calls, done.callID)
		m.holdUnasked(call.program)
		return m.rest()
	}
	call.program.ended = &done
	effects := m.dropHeld(done.callID)
	waiting := false
	for _, id := range m.beneathCall(done.callID) {
		nested := m.calls[id]
		switch {
		case nested.sent() || m.starting(id):
			waiting = true
		default:
			delete(m.calls, id)
			effects = append(effects, m.refuse(id, nested.route.Tool.Public, errProgramEnded)...)
		}
	}
	if waiting {
		effects = append(effects, armProgram{done.callID, leftBehind})
	}
	return append(effects, m.finishProgram(call, now)...)
}

// holdUnasked has wait again what a program waited for and did not ask for once more. It
// may be decided by now.
func (m *machine) holdUnasked(p *program) {
	for n, before := range p.recorded {
		if n > p.asked && before.Finished == nil && before.Decision == nil {
			m.hold(*before.Wait)
		}
	}
}

var errProgramEnded = failure.New(failure.KindCancelled, "the program ended before the call was made", nil)

// dropHeld refuses the calls that a program which is over would have waited for.
func (m *machine) dropHeld(parent string) (effects []effect) {
	for _, id := range slices.Sorted(maps.Keys(m.held)) {
		if wait := m.held[id]; wait.ParentCallID == parent {
			delete(m.held, id)
			effects = append(effects, m.refuse(id, wait.Name, errProgramEnded)...)
		}
	}
	return effects
}

// onProgramOverdue settles what a program left behind and what has not been answered.
func (m *machine) onProgramOverdue(callID string, now time.Time) []effect {
	call, open := m.calls[callID]
	if !open || call.program == nil || call.program.ended == nil {
		return nil
	}
	var effects []effect
	for _, id := range m.beneathCall(callID) {
		nested := m.calls[id]
		if m.outages.unsent[id] {
			effects = append(effects, m.settleCall(nested, now, failed(errProgramEnded))...)
			continue
		}
		if nested.target != nil {
			effects = append(effects, cancelCall{callID: id, target: nested.target})
		}
		effects = append(effects, m.settleCall(nested, now, journal.ToolCallFinished{
			Outcome: journal.OutcomeUnknown, Result: journal.UnknownResult,
			Error: &journal.Error{Kind: failure.KindOutcomeUnknown, Message: "the program ended while the call was in flight"},
		})...)
	}
	return append(effects, m.finishProgram(call, now)...)
}

// finishProgram writes the outcome of a program that has ended, once none of its calls
// is open. What an earlier run of it had asked for and this one has not, is refused.
func (m *machine) finishProgram(call *plan, now time.Time) []effect {
	if len(m.beneathCall(call.id)) > 0 {
		return nil
	}
	left := *m.log.Call(call.id)
	left.Nested = slices.DeleteFunc(slices.Clone(left.Nested), func(nested journal.Call) bool { return m.answering(nested.CallID) })
	m.queued = append(m.queued, journal.SettlePrograms(left, recorded(errProgramEnded))...)
	return m.settleCall(call, now, call.program.outcome(m.tookEffect(call.id)))
}

// beneathCall is the calls of a program that are on their way, sorted.
func (m *machine) beneathCall(parent string) (ids []string) {
	for _, id := range slices.Sorted(maps.Keys(m.calls)) {
		if m.parentOf(id) == parent {
			ids = append(ids, id)
		}
	}
	return ids
}

// starting reports whether the start of a call is on its way to the journal.
func (m *machine) starting(callID string) bool {
	return slices.ContainsFunc(slices.Concat(m.writing, m.queued), func(entry journal.Entry) bool {
		started, ok := entry.(journal.ToolCallStarted)
		return ok && started.CallID == callID
	})
}

// heldBeneath is the waits of a program's calls that the journal does not have.
func (m *machine) heldBeneath(call journal.Call) (waits []journal.Entry) {
	for _, id := range slices.Sorted(maps.Keys(m.held)) {
		if m.held[id].ParentCallID != call.CallID || call.Finished != nil {
			continue
		}
		if logged := m.log.Call(id); logged == nil || logged.Wait == nil {
			waits = append(waits, m.held[id])
		}
	}
	return waits
}

// waitsBeneath is all that a program's calls wait for.
func (m *machine) waitsBeneath(call journal.Call) (waits []journal.Entry) {
	for _, id := range slices.Sorted(maps.Keys(m.held)) {
		if m.held[id].ParentCallID == call.CallID {
			waits = append(waits, m.held[id])
		}
	}
	return waits
}

// lostProgram ends a call whose program ended with the process that ran it, and the
// calls that the program had open.
func lostProgram(call journal.Call) (entries []journal.Entry) {
	for _, nested := range call.Nested {
		if nested.Started != nil && nested.Finished == nil {
			entries = append(entries, lostOutcome(nested))
		}
	}
	waiting := call
	waiting.Nested = slices.DeleteFunc(slices.Clone(call.Nested), func(nested journal.Call) bool { return nested.Started != nil })
	return slices.Concat(entries, journal.SettlePrograms(waiting, recorded(errProgramEnded)), []journal.Entry{lostOutcome(call)})
}

// sameCall reports whether a program makes the call that it had made before: a call that
// was refused is known by its name alone.
func sameCall(before journal.Call, name string, arguments json.RawMessage) bool {
	if before.Name != shortened(name) {
		return false
	}
	return before.Arguments == "" || reflect.DeepEqual(valueOf([]byte(before.Arguments)), valueOf(arguments))
}

// valueOf reads JSON, of which a store may keep another form. Numbers stay as they are
// written: long ids would else be the same.
func valueOf(text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&value)
	return value
}

// isProgram reports whether a call runs a program.
func isProgram(call journal.Call) bool {
	return call.Started != nil && call.Started.Name == narrow.RunCode
}
