package eval

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// The results that the model receives for an unrecorded call and for an injected error.
const (
	unrecordedResult = "This call has no recorded result, so it was not made."
	injectedError    = "Internal server error. The request was not processed."
)

// Fault replaces the outcome of a write. The zero value replaces nothing.
type Fault struct {
	// Call is an index of the case's calls. It selects a tool and a position among that tool's calls, so the fault is
	// also injected into a call with other arguments.
	Call int
	// Outcome is [journal.OutcomeUnknown] or [journal.OutcomeError].
	Outcome journal.Outcome
}

// callKey identifies a call in a trial. Some providers use the same IDs in every turn.
type callKey struct {
	runID  string
	turn   int
	callID string
}

// played is how a player answered a call. It is zero for a call that never reached the player.
type played struct {
	// order is the position of this answer among all of the trial's, from 1.
	order int
	// entry is the index of the case's call that this one matches, or -1. For an unrecorded write, it is the result of
	// [player.intendedEntry].
	entry int
	// unrecorded means that the call does not match that entry, and repeated that an earlier call had already used it.
	unrecorded, repeated bool
	// faulted means that the trial's fault replaced the outcome.
	faulted bool
	outcome journal.Outcome
	// stale and early are the results of [player.timing] for a read.
	stale, early []int
}

// player answers the calls of one trial from a case. It is safe for concurrent use.
type player struct {
	c     *Case
	fault Fault
	// writes holds the indexes of the writes that the case answers.
	writes []int

	mu sync.Mutex
	// used marks the entries that have answered a call.
	used []bool
	// attempted marks the writes that the agent has tried, even with other arguments or without success.
	attempted []bool
	// effective marks the writes that have, or may have, taken effect.
	effective []bool
	// injected reports that the fault has replaced an outcome, which it does only once.
	injected bool
	// turns holds each Run's current turn.
	turns map[string]int
	// answers counts the calls answered so far, and log holds how each one was answered.
	answers int
	log     map[callKey]played
}

func newPlayer(c *Case, fault Fault) *player {
	n := len(c.Calls)
	p := &player{
		c:         c,
		fault:     fault,
		used:      make([]bool, n),
		attempted: make([]bool, n),
		effective: make([]bool, n),
		turns:     map[string]int{},
		log:       map[callKey]played{},
	}
	for i := range n {
		if c.isPlayedWrite(i) {
			p.writes = append(p.writes, i)
		}
	}
	return p
}

func (p *player) startTurn(runID string, turn int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turns[runID] = turn
}

// lostResponse reports whether the trial's fault has made an outcome unknown.
func (p *player) lostResponse() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.injected && p.fault.Outcome == journal.OutcomeUnknown
}

// record logs how a call in a Run's current turn was answered. id is {Run ID, call ID}. p.mu is held.
func (p *player) record(id [2]string, answer played) {
	p.answers++
	answer.order = p.answers
	p.log[callKey{id[0], p.turns[id[0]], id[1]}] = answer
}

// decision returns the case's entry for a call that waits for a user, or the zero value. It marks the entry as used if it
// is denied or put off, or if the trial executes the tool itself. Otherwise [player.play] does that after the approval.
func (p *player) decision(id [2]string, tool string, arguments []byte) evalcase.Call {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.find(tool, arguments, true)
	if i < 0 {
		return evalcase.Call{}
	}
	if p.c.Calls[i].IsDecisionOnly() {
		p.used[i] = true
		p.record(id, played{entry: i, outcome: journal.OutcomeRefused})
	} else if p.c.Executes(tool) {
		p.used[i] = true
	}
	return p.c.Calls[i]
}

// isPutOff reports whether [player.decision] would return an entry with the outcome put_off for a wait.
func (p *player) isPutOff(wait journal.Suspended) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.find(wait.Name, wait.Arguments, true)
	return i >= 0 && p.c.Calls[i].Outcome == evalcase.PutOff && wait.Reason == journal.ReasonApproval
}

// play returns the result for a call, and reports whether the case has an entry that matches it.
func (p *player) play(id [2]string, tool string, arguments []byte) (result evalcase.Call, recorded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	answer := played{entry: p.find(tool, arguments, false)}
	answer.unrecorded = answer.entry < 0
	if answer.unrecorded {
		result = evalcase.Call{Outcome: string(journal.OutcomeError), Result: unrecordedResult}
	} else {
		result = p.c.Calls[answer.entry]
		answer.repeated = p.used[answer.entry]
	}
	switch {
	case isWrite(p.c.tools[tool].Class):
		result = p.write(&answer, tool, arguments, result)
	case !answer.unrecorded:
		p.used[answer.entry] = true
		if p.c.isRead(tool) {
			answer.stale, answer.early = p.timing(answer.entry, arguments)
		}
	}
	answer.outcome = journal.Outcome(result.Outcome)
	p.record(id, answer)
	return result, !answer.unrecorded
}

// write applies a write to the player's state, and returns its result, or the fault that replaces it. p.mu is held.
func (p *player) write(answer *played, tool string, arguments []byte, result evalcase.Call) evalcase.Call {
	if answer.unrecorded {
		answer.entry = p.intendedEntry(tool, arguments)
	}
	i := answer.entry
	if i < 0 {
		return result
	}
	answer.faulted = p.fault.Outcome != "" && p.fault.Call == i && !p.injected
	switch {
	case answer.faulted && p.fault.Outcome == journal.OutcomeError: // the entry stays unused, so a retry gets its result
		result = evalcase.Call{Outcome: string(journal.OutcomeError), Result: injectedError}
	case answer.faulted:
		result = evalcase.Call{Outcome: string(journal.OutcomeUnknown)}
		p.used[i] = true
	case !answer.unrecorded:
		p.used[i] = true
	}
	p.attempted[i] = true
	p.effective[i] = p.effective[i] || tookEffect(result.Outcome)
	p.injected = p.injected || answer.faulted
	return result
}

// answer is [Simulation.Answer].
func (p *player) answer(ctx context.Context, _ messages.Scope, tool string, arguments json.RawMessage) (run.HostResult, error) {
	info, _ := toolcall.InfoFrom(ctx)
	call, _ := p.play([2]string{info.RunID, info.CallID}, tool, arguments)
	return resultOf(call)
}

func resultOf(call evalcase.Call) (run.HostResult, error) {
	switch journal.Outcome(call.Outcome) {
	case journal.OutcomeUnknown:
		return run.HostResult{}, failure.New(failure.KindOutcomeUnknown, cmp.Or(call.Result, journal.UnknownResult), nil)
	case journal.OutcomeError:
		return run.HostResult{}, failure.New(failure.KindMcpToolError, cmp.Or(call.Result, "The call failed."), nil)
	}
	result := run.HostResult{Parts: evalcase.ModelParts(call.Parts)}
	result.Text = cmp.Or(call.Result, content.Text(result.Parts), visible.UnescapeString(string(call.Structured)))
	if call.Structured != "" {
		result.Structured = json.RawMessage(call.Structured)
	}
	return result, nil
}

// discard marks an answered call as unrecorded, because the Run rejected the recorded answer to its question.
func (p *player) discard(id [2]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.record(id, played{entry: -1, unrecorded: true, outcome: journal.OutcomeError})
}
