package loopguard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxFailures is the number of consecutive failures at which a tool is withheld.
	maxFailures = 3
	// maxHarmlessFailures replaces maxFailures for transport failures that cannot have changed anything.
	maxHarmlessFailures = 2 * maxFailures
	// maxWithheldCalls is the number of calls to a withheld tool at which the Run fails.
	maxWithheldCalls = 2
)

// Ledger tracks the failures and repeats among one Run's finished calls. The zero value is ready to use. A
// Ledger is not safe for concurrent use. It stores no results, and grows with the number of failing tools
// rather than the number of calls.
type Ledger struct {
	failing map[string]*streak
	// withheldCalls holds the streaks of the calls that are withheld for their arguments, by callDigest.
	withheldCalls map[digest]*streak
	recent        repeats
	exhausted     error
}

// streak counts a tool's consecutive failures. While the tool is withheld, only withheldCalls changes.
type streak struct {
	failures int
	// harmless counts those of the failures that cannot have changed anything.
	harmless      int
	cause         digest
	kind          failure.Kind
	reason        string
	withheld      bool
	withheldCalls int
	// onlyCall means that other arguments may still be used.
	onlyCall bool
	// untilChange means that a successful write releases that call.
	untilChange bool
}

// isTooLong reports whether the streak's tool or call must be withheld.
func (s *streak) isTooLong() bool { return s.isPermanent() || s.failures >= maxHarmlessFailures }

// isPermanent reports whether the streak's tool or call is withheld for more than one turn.
func (s *streak) isPermanent() bool { return s.failures-s.harmless >= maxFailures }

// Settled adds the calls of one turn, in request order, after all of them have finished. For each call it
// returns a note to append to the result that the model reads, or "".
func (l *Ledger) Settled(calls []Call) []string {
	if slices.ContainsFunc(calls, madeChange) {
		l.Release()
	}
	held := l.heldBack(calls)
	notes := make([]string, len(calls))
	last := map[string]int{}
	for i, call := range calls {
		if held[i] {
			continue
		}
		if times := l.recent.add(call); times >= repeatThreshold {
			notes[i] = repeatNote(call.Name, times)
		}
		// One restart or broken connection ends all of a turn's calls, so their transport failures count once.
		if before, ok := last[call.Name]; !ok || !call.failedInTransport() || !calls[before].failedInTransport() {
			l.count(call, failedHarmlessly(call, calls))
		}
		if call.failed() {
			last[call.Name] = i
		}
	}
	l.offerAgain()
	for name, i := range last {
		tool := l.failing[name]
		if tool == nil || tool.withheld || !tool.isTooLong() {
			continue
		}
		if isReleasable(calls[i]) && slices.ContainsFunc(calls[i+1:], madeChange) {
			delete(l.failing, name) // a later call of this turn has already released it
			continue
		}
		tool.withheld = true
		if !calls[i].failedInTransport() {
			l.withholdOnly(calls[i], tool)
		}
		notes[i] = withheldNote(name, tool)
	}
	return notes
}

func madeChange(call Call) bool { return call.MadeChange }

// isReleasable reports whether a failing call is withheld only until a write succeeds.
func isReleasable(call Call) bool {
	return call.MayBeCheck && !call.failedInTransport()
}

// Release stops withholding the calls that may be checks, because a write has succeeded and may have removed the cause of
// their failures. [Ledger.Settled] does that itself. Call Release earlier to allow such a call later in the write's own turn.
func (l *Ledger) Release() {
	maps.DeleteFunc(l.withheldCalls, func(_ digest, s *streak) bool { return s.untilChange })
}

// failedHarmlessly reports whether call failed in transport and cannot have changed anything. A tool's transport failures
// count once per turn, so the same must hold for the others among the turn's calls.
func failedHarmlessly(call Call, turn []Call) bool {
	mayHaveRun := func(other Call) bool {
		return other.Name == call.Name && other.failed() && other.failedInTransport() && !other.Harmless
	}
	return call.failedInTransport() && !slices.ContainsFunc(turn, mayHaveRun)
}

// offerAgain stops withholding the tools that were withheld for one turn, because only another call can show that their
// server has recovered. Their counts remain. So one more failure withholds such a tool again, and a model that keeps
// calling it while it is withheld still fails the Run.
func (l *Ledger) offerAgain() {
	for _, tool := range l.failing {
		if !tool.isPermanent() {
			tool.withheld = false
		}
	}
}

// withholdOnly moves a streak from a tool to its failing call.
func (l *Ledger) withholdOnly(call Call, s *streak) {
	if l.withheldCalls == nil {
		l.withheldCalls = map[digest]*streak{}
	}
	l.withheldCalls[callDigest(call.Name, call.Arguments)] = s
	s.onlyCall = true
	s.untilChange = isReleasable(call)
	delete(l.failing, call.Name)
}

// withholding returns the streak for which a call is withheld, or nil.
func (l *Ledger) withholding(name, arguments string) *streak {
	if tool := l.failing[name]; tool != nil && tool.withheld {
		return tool
	}
	if len(l.withheldCalls) == 0 {
		return nil
	}
	return l.withheldCalls[callDigest(name, arguments)]
}

// heldBack reports which calls were refused because their tool was withheld before the turn. It also counts
// the calls to withheld tools.
func (l *Ledger) heldBack(calls []Call) []bool {
	held := make([]bool, len(calls))
	for i, call := range calls {
		withheld := l.withholding(call.Name, call.Arguments)
		held[i] = call.Outcome == Refused && withheld != nil
		if withheld != nil && call.Outcome != OK {
			l.countWithheldCall(call.Name, withheld)
		}
	}
	return held
}

// count extends or resets the failure streak of a call's tool.
func (l *Ledger) count(call Call, harmless bool) {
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
		if cause := call.failureDigest(); cause != tool.cause {
			tool.cause = cause
			tool.failures = 0
			tool.harmless = 0
			tool.withheldCalls = 0
		}
		tool.failures++
		if harmless {
			tool.harmless++
		}
		tool.kind = call.Kind
		tool.reason = oneLine(cmp.Or(call.Error, call.Result))
	}
}

// countWithheldCall counts a call to a withheld tool, and fails the Run at the limit.
func (l *Ledger) countWithheldCall(name string, tool *streak) {
	tool.withheldCalls++
	if tool.withheldCalls >= maxWithheldCalls && l.exhausted == nil {
		l.exhausted = failure.New(cmp.Or(tool.kind, failure.KindMcpToolError), fmt.Sprintf(
			"%s failed %d times in a row and was withheld, but the model called it %d more times; the last failure was: %s",
			name, tool.failures, tool.withheldCalls, tool.reason), nil)
	}
}

// Withheld reports whether the tool with this public name is withheld, and returns the explanation for the
// model. The caller must refuse calls to such a tool.
func (l *Ledger) Withheld(name string) (why string, withheld bool) {
	tool := l.failing[name]
	if tool == nil || !tool.withheld {
		return "", false
	}
	return withheldNote(name, tool), true
}

// WithheldCall is like [Ledger.Withheld], but also reports a call that is withheld for its arguments.
func (l *Ledger) WithheldCall(name, arguments string) (why string, withheld bool) {
	if s := l.withholding(name, arguments); s != nil {
		return withheldNote(name, s), true
	}
	return "", false
}

// Exhausted returns the error that must fail the Run, or nil if it may continue. The error has the kind of the
// tool's last failure.
func (l *Ledger) Exhausted() error {
	return l.exhausted
}

const (
	// maxReasonChars limits the tool's error text in a note.
	maxReasonChars = 200
	// maxNameChars limits a tool name in a note, because the model may invent one.
	maxNameChars = 80
)

// withheldNote tells the model why a tool is withheld.
func withheldNote(name string, s *streak) string {
	if s.untilChange {
		return fmt.Sprintf("%s failed %d times in a row with these arguments, so that call is withheld until another call changes something. "+
			"Fix the cause, correct the arguments, use another tool, or explain what cannot be done. Last error: %s", name, s.failures, s.reason)
	}
	if s.onlyCall {
		return fmt.Sprintf("%s failed %d times in a row with these arguments, so that call is withheld for the rest of this run. "+
			"Correct the arguments, use another tool, or explain what cannot be done. Last error: %s", name, s.failures, s.reason)
	}
	if !s.isPermanent() {
		return fmt.Sprintf("%s failed %d times in a row and is withheld for one turn. Its server may recover later. Use another tool, "+
			"or explain what cannot be done. Last error: %s", name, s.failures, s.reason)
	}
	return fmt.Sprintf("%s failed %d times in a row and is withheld for the rest of this run. Use another tool, "+
		"or explain what cannot be done. Last error: %s", name, s.failures, s.reason)
}

// repeatNote tells the model that it repeats a call.
func repeatNote(name string, times int) string {
	return fmt.Sprintf("%s was called %d times in a row with the same arguments and returned the same result. "+
		"Use this result, change the arguments, or try another approach.", truncate.Fit(name, maxNameChars), times)
}

// oneLine shortens a tool's error text to one line.
func oneLine(text string) string {
	text = strings.ToValidUTF8(truncate.Bytes(text, 16*maxReasonChars), "")
	line := strings.TrimRight(truncate.Fit(strings.Join(strings.Fields(text), " "), maxReasonChars), " .:;,")
	return cmp.Or(line, "it did not say why")
}

const (
	// repeatThreshold is the number of identical calls at which the model starts to receive a note.
	repeatThreshold = 3
	// maxRecentCalls limits the distinct calls that are tracked, and thus the longest detectable cycle.
	maxRecentCalls = 32
)

// repeats holds the most recent distinct calls, oldest first.
type repeats []repeat

// repeat is a call and its latest result. count is how often this call has returned this result since the Run
// last made a new call or got a new result.
type repeat struct {
	call, result digest
	count        int
}

// add records a finished call and returns its count.
func (r *repeats) add(call Call) int {
	now := repeat{call: callDigest(call.Name, call.Arguments), result: call.resultDigest(), count: 1}
	known := r.index(now.call)
	switch {
	case known >= 0 && (*r)[known].result == now.result:
		now.count = (*r)[known].count + 1
	case call.Outcome != Refused:
		for i := range *r {
			(*r)[i].count = 0
		}
	}
	if known < 0 && len(*r) == maxRecentCalls {
		known = 0
	}
	if known >= 0 {
		*r = slices.Delete(*r, known, known+1)
	}
	*r = append(*r, now)
	return now.count
}

func (r repeats) index(call digest) int {
	return slices.IndexFunc(r, func(known repeat) bool { return known.call == call })
}
