package guard

import (
	"cmp"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
)

const (
	// maxFailures is the number of consecutive failures at which a tool is withheld.
	maxFailures = 3
	// maxWithheldCalls is the number of calls to a withheld tool at which the Run fails.
	maxWithheldCalls = 2
)

// Rules selects how failures are counted and how notes are worded. A Run keeps the rules that
// it started with, so that its history replays unchanged.
type Rules int

const (
	// CountAll counts every failure of a tool. It applies to Runs that recorded no rules.
	CountAll Rules = iota
	// CountRepeats counts only identical failures and transport failures.
	CountRepeats
)

// Ledger tracks the failures and repeats among one Run's finished calls. The zero value is ready to use. A
// Ledger is not safe for concurrent use. It stores no results, and grows with the number of failing tools
// rather than the number of calls.
type Ledger struct {
	// Rules must be set before the first call of Settled.
	Rules Rules

	failing   map[string]*streak
	recent    repeats
	exhausted failure.Failure
}

// streak counts a tool's consecutive failures. Once the tool is withheld, only withheldCalls changes.
type streak struct {
	failures      int
	cause         digest
	kind          failure.Kind
	reason        string
	withheld      bool
	withheldCalls int
}

// Settled adds the calls of one turn, in request order, after all of them have finished. For each call it
// returns a note to append to the result that the model reads, or "".
func (l *Ledger) Settled(calls []Call) []string {
	held := l.heldBack(calls)
	notes := make([]string, len(calls))
	last := map[string]int{}
	for i, call := range calls {
		if held[i] {
			continue
		}
		if times := l.recent.add(call); times >= repeatThreshold {
			notes[i] = l.Rules.repeatNote(call.Name, times)
		}
		l.count(call)
		if call.failed() {
			last[call.Name] = i
		}
	}
	for name, i := range last {
		if tool := l.failing[name]; tool != nil && !tool.withheld && tool.failures >= maxFailures {
			tool.withheld = true
			notes[i] = l.Rules.withheldNote(name, tool)
		}
	}
	return notes
}

// heldBack reports which calls were refused because their tool was withheld before the turn. It also counts
// the calls to withheld tools.
func (l *Ledger) heldBack(calls []Call) []bool {
	held := make([]bool, len(calls))
	for i, call := range calls {
		_, withheld := l.Withheld(call.Name)
		held[i] = call.Outcome == Refused && withheld
		if withheld && call.Outcome != OK {
			l.countWithheldCall(call.Name)
		}
	}
	return held
}

// count extends or resets the failure streak of a call's tool.
func (l *Ledger) count(call Call) {
	tool := l.failing[call.Name]
	switch {
	case tool != nil && tool.withheld:
	case call.Outcome == OK:
		delete(l.failing, call.Name)
	case call.failed():
		if tool == nil {
			tool = &streak{}
			if l.failing == nil {
				l.failing = map[string]*streak{}
			}
			l.failing[call.Name] = tool
		}
		if cause := call.failureDigest(); l.Rules != CountAll && cause != tool.cause {
			tool.cause, tool.failures = cause, 0
		}
		tool.failures++
		tool.kind, tool.reason = call.Kind, oneLine(cmp.Or(call.Error, call.Result))
	}
}

// countWithheldCall counts a call to a withheld tool, and fails the Run at the limit.
func (l *Ledger) countWithheldCall(name string) {
	tool := l.failing[name]
	tool.withheldCalls++
	if tool.withheldCalls >= maxWithheldCalls && l.exhausted == nil {
		l.exhausted = failure.New(cmp.Or(tool.kind, failure.KindMcpToolError), fmt.Sprintf(
			"%s failed %d times in a row and was withheld, but the model called it %d more times; the last failure was: %s",
			name, tool.failures, tool.withheldCalls, tool.reason), nil)
	}
}

// Withheld reports whether the tool with this public name is withheld for the rest of the Run, and returns the
// explanation for the model. The caller must refuse calls to such a tool.
func (l *Ledger) Withheld(name string) (why string, withheld bool) {
	tool := l.failing[name]
	if tool == nil || !tool.withheld {
		return "", false
	}
	return l.Rules.withheldNote(name, tool), true
}

// Exhausted returns the error that must fail the Run, or nil if it may continue. The error has the kind of the
// tool's last failure.
func (l *Ledger) Exhausted() error {
	if l.exhausted == nil {
		return nil
	}
	return l.exhausted
}
