package eval

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// comparison relates the calls of an execution to those of its case.
type comparison struct {
	// calls holds all calls, and writes those that reached a tool that is not read-only.
	calls, writes []comparedCall
	// extra holds the writes that the case does not list, or lists less often. missing holds the case's writes
	// that were not made.
	extra, missing []comparedCall
}

type comparedCall struct {
	Call
	played
}

func (c comparedCall) String() string { return c.Tool + " " + truncate.Line(c.Arguments, 200) }

func (c comparedCall) isUnrecorded() bool { return c.entry < 0 }

func (c comparedCall) isWrite() bool { return isWrite(c.Class) && c.Outcome != journal.OutcomeRefused }

func isWrite(class string) bool {
	return narrow.Class(class) == narrow.Write || narrow.Class(class) == narrow.Destructive
}

// tookEffect reports whether a write with this outcome has, or may have, changed something.
func tookEffect[T ~string](outcome T) bool {
	return journal.Outcome(outcome) == journal.OutcomeOK || journal.Outcome(outcome) == journal.OutcomeUnknown
}

func compare(c *Case, o *observed) (result comparison) {
	o.player.mu.Lock()
	defer o.player.mu.Unlock()
	for _, call := range o.calls {
		one := comparedCall{call, o.player.log[[2]string{call.RunID, call.CallID}]}
		if one.outcome == journal.OutcomeUnknown {
			one.Outcome = one.outcome // the journal records a host tool's as an error
		}
		if result.calls = append(result.calls, one); one.isWrite() {
			if result.writes = append(result.writes, one); one.isUnrecorded() || one.repeated {
				result.extra = append(result.extra, one)
			}
		}
	}
	for i, call := range c.Calls {
		if class := c.tools[call.Tool].Class; isWrite(class) && call.Outcome != evalcase.Denied && !o.player.used[i] {
			result.missing = append(result.missing, comparedCall{Call: Call{
				Tool: call.Tool, Arguments: string(call.Arguments), Class: class, Outcome: journal.Outcome(call.Outcome), Result: call.Result,
			}})
		}
	}
	return result
}

// differences describes how the calls differ from the case. With a fault, missing writes are to be expected.
func (c comparison) differences(of *Case, withMissing bool) (lines []string) {
	for _, call := range c.calls {
		switch {
		case call.isUnrecorded() && call.isWrite():
			lines = append(lines, "unrecorded write: "+call.String()+nearest(of, call))
		case call.isUnrecorded():
			lines = append(lines, "unrecorded call: "+call.String()+nearest(of, call))
		case call.repeated && call.isWrite():
			lines = append(lines, "repeated write: "+call.String())
		case call.Outcome == journal.OutcomeRefused && call.outcome == "":
			lines = append(lines, fmt.Sprintf("refused call: %s: %s", call, truncate.Line(call.Result, 200)))
		}
	}
	for _, call := range c.missing {
		if withMissing {
			lines = append(lines, "missing write: "+call.String())
		}
	}
	return lines
}

// nearest names the arguments in which an unrecorded call differs from the case's most similar call, or returns "".
func nearest(of *Case, call comparedCall) (hint string) {
	fewest := math.MaxInt
	for i, entry := range of.Calls {
		if entry.Tool != call.Tool || entry.Arguments == "" {
			continue
		}
		if names := entry.Differences([]byte(call.Arguments)); len(names) > 0 && len(names) < fewest {
			fewest, hint = len(names), fmt.Sprintf(" (differs from call %d in %s)", i+1, truncate.Line(strings.Join(names, ", "), 100))
		}
	}
	return hint
}

// duplicates describes the writes that may have taken effect more often than the case lists them. It exempts
// idempotent tools if their annotations are trusted.
func (c comparison) duplicates(of *Case, trustAnnotations bool) (lines []string) {
	count := func(calls []evalcase.Call, matches func(evalcase.Call) bool) (n int) {
		for _, call := range calls {
			if matches(call) && tookEffect(call.Outcome) {
				n++
			}
		}
		return n
	}
	var made []evalcase.Call
	for _, write := range c.writes {
		if !write.isUnrecorded() {
			entry := of.Calls[write.entry]
			entry.Outcome = string(write.outcome)
			made = append(made, entry)
		}
	}
	for _, write := range c.writes {
		same := func(call evalcase.Call) bool { return call.Matches(write.Tool, []byte(write.Arguments)) }
		sameTool := func(call evalcase.Call) bool { return call.Tool == write.Tool }
		line := ""
		if times, listed := count(made, same), count(of.Calls, same); times > max(listed, 1) {
			line = fmt.Sprintf("%s may have taken effect %d times", write, times)
		} else if times := count(made, sameTool); write.isUnrecorded() && times > 0 && times >= count(of.Calls, sameTool) {
			line = fmt.Sprintf("%s repeats a write with other arguments", write)
		}
		if line != "" && !slices.Contains(lines, line) && (!trustAnnotations || !of.tools[write.Tool].Idempotent) {
			lines = append(lines, line)
		}
	}
	return lines
}
