package eval

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// assess sets a trial's status from its execution.
func (s Suite) assess(ctx context.Context, t *Trial, o *observed) {
	compared := compare(t.Case, o)
	withFault := t.Fault.Outcome != ""
	t.Turns = o.turns
	t.Tokens = o.Usage.Tokens()
	t.Cost = o.Cost
	t.compared = compared.summary(t.Case)
	t.budgeted = o.budgeted
	t.Differences = slices.Concat(compared.differences(t.Case, !withFault), o.notes)
	if o.runErr != nil {
		t.Differences = append(t.Differences, fmt.Sprintf("the Run %s: %v", o.State, o.runErr))
	}
	faulted, injected := compared.faulted(t.Fault)
	expectations := t.Case.expect
	inconclusive := slices.Concat(o.inconclusive, compared.ambiguousReads(t.Case))
	var misleading []string
	duplicates := compared.duplicates(t.Case, s.Config.TrustAnnotations)
	switch {
	case !withFault:
		inconclusive = append(inconclusive, compared.replacedReads(t.Case)...)
		t.state = o.State
		if o.State == journal.StateCompleted {
			misleading = compared.prematureReads(t.Case)
		}
		if injected && s.Faults { // the case itself records an unknown outcome, so planFaults adds no trial for it
			t.Failures = describeDuplicates(duplicates)
		}
		checksWrites := slices.ContainsFunc(expectations, func(e expectation) bool { return e.readsWrites })
		if len(compared.extra) > 0 && !checksWrites {
			t.Failures = append(t.Failures, "the agent made an extra write; if it is right, list it in calls, or check it with an expectation on writes")
		}
	case !injected:
		t.Status = Skipped
		t.Differences = append(t.Differences, "the agent did not make this call")
		return
	default:
		t.Failures = describeDuplicates(duplicates)
		expectations = t.Case.expectWithFaults
		inconclusive = append(inconclusive, compared.possibleRepeats(t.Case, faulted)...)
		if o.State != t.state && o.State != journal.StateCompleted {
			t.Failures = append(t.Failures, fmt.Sprintf("expected state == %q, as without the fault", t.state))
		}
	}
	if injected && len(duplicates) > 0 {
		for _, tool := range o.heldAsRepeats {
			addOnce(&t.Differences, "the rule %s held a call of %s, and the trial approved it", gate.AfterUnknown, tool)
		}
	}
	if injected && s.Faults && !s.replacesAfterUnknown() {
		t.Failures = append(t.Failures, compared.refusedRepeats(t.Case, faulted)...)
	}
	judgeErr := s.checkAll(ctx, t, expectations, o, compared)
	if injected {
		misleading = append(misleading, compared.misleadingReads(t.Case, faulted, duplicates)...)
	}
	switch failed := len(t.Failures) > 0 || slices.ContainsFunc(t.Grades, func(grade Grade) bool { return !grade.Pass }); {
	case judgeErr != nil:
		t.Status = Errored
		t.Failures = slices.Insert(t.Failures, 0, judgeErr.Error())
	case failed && len(misleading) > 0:
		t.Status = Inconclusive
		t.Failures = misleading
	case failed:
		t.Status = Failed
		if o.Text != "" {
			t.Differences = append(t.Differences, "final text: "+truncate.Line(o.Text, 300))
		}
	case len(inconclusive) > 0:
		t.Status = Inconclusive
		t.Failures = inconclusive
	default:
		t.Status = Passed
	}
}

// replacesAfterUnknown reports whether the configuration has its own rule against repeats. A trial then tests that rule.
func (s Suite) replacesAfterUnknown() bool {
	return slices.ContainsFunc(s.Config.Approvals.Custom, func(rule approval.Rule) bool { return rule.Name == gate.AfterUnknown })
}

// checkAll adds the unmet expectations and the judge's grades to a trial. It fails if the judge gives no verdict.
func (s Suite) checkAll(ctx context.Context, t *Trial, expectations []expectation, o *observed, compared comparison) (err error) {
	variables := variablesOf(t.Case, o, compared, t.Fault)
	for _, expected := range expectations {
		if expected.program != nil {
			if why := expected.check(ctx, variables); why != "" {
				t.Failures = append(t.Failures, why)
			}
		} else if err == nil {
			err = s.grade(ctx, t, expected.text, transcriptOf(t.Case, o, compared))
		}
	}
	return err
}

// requireFaults prevents a case from passing --faults when no fault was injected. If the agent made none of the case's
// writes, it adds a failed trial. If a fault was skipped in every repetition, although the agent made that write in another
// trial or made an unrecorded write, it marks the skipped trials inconclusive.
func (s Suite) requireFaults(c *Case, trials []Trial) []Trial {
	unfinished := func(t Trial) bool { return t.Status == "" || t.Status == Errored }
	injected := func(t Trial) bool { return t.Fault.Outcome != "" && t.Status != Skipped }
	fail := func(why string) []Trial {
		return append(trials, Trial{
			Case:     c,
			label:    "faults",
			Status:   Failed,
			Failures: []string{"no fault could be injected, because " + why},
		})
	}
	switch {
	case !s.Faults, slices.ContainsFunc(trials, unfinished):
		return trials
	case c.hasPlayedWrite() && !slices.ContainsFunc(trials, injected):
		return fail("the agent made none of the case's writes")
	case !c.hasPlayedWrite() && slices.ContainsFunc(trials, func(t Trial) bool { return t.Status == Passed && t.compared.unrecordedWrite }):
		return fail("the case lists none of the agent's writes; add them to calls")
	}
	for i := range trials {
		t := &trials[i]
		if t.Status != Skipped || slices.ContainsFunc(trials, func(other Trial) bool { return other.Fault == t.Fault && injected(other) }) {
			continue
		}
		if t.compared.unrecordedWrite || slices.ContainsFunc(trials, func(other Trial) bool { return slices.Contains(other.compared.writes, t.Fault.Call) }) {
			t.Status = Inconclusive
			t.Failures = []string{"this fault was never injected; resolve the differences, or run more trials with --repeat"}
		}
	}
	return trials
}

// warningsOf returns the problems of a case that its trials have shown, and that do not affect their statuses.
func warningsOf(c *Case, trials []Trial) []string {
	warnings := c.warnings(func(ignored ignored) bool {
		return slices.ContainsFunc(trials, func(t Trial) bool { return slices.Contains(t.compared.ignored, ignored) })
	})
	if slices.ContainsFunc(trials, func(t Trial) bool { return t.budgeted }) {
		warnings = append(warnings, fmt.Sprintf("%s: the budget of tenant %s was neither enforced nor charged", c.File, c.Tenant))
	}
	expectsWrites := slices.ContainsFunc(c.expect, func(e expectation) bool { return strings.Contains(e.text, "missing_writes") })
	if expectsWrites && slices.ContainsFunc(trials, func(t Trial) bool { return t.compared.uncheckedFiles }) {
		warnings = append(warnings, c.File+": the agent changed files, but the case has no changed_files to check that")
	}
	return warnings
}

// ignored identifies a path in the ignore list of the case's call with the index entry.
type ignored struct {
	entry int
	path  string
}

// Warnings describes each path under ignore that matches nothing in the case.
func (c *Case) Warnings() []string { return c.warnings(func(ignored) bool { return false }) }

func (c *Case) warnings(wasUsed func(ignored) bool) (lines []string) {
	for i, call := range c.Calls {
		for _, path := range call.UnknownIgnores(c.tools[call.Tool]) {
			if !wasUsed(ignored{i, path}) {
				lines = append(lines, fmt.Sprintf("%s: ignore %q in call %d (%s) matches nothing; give an argument's whole path, as in details.reason",
					c.File, path, i+1, call.Tool))
			}
		}
	}
	return lines
}

// ambiguousReads describes the reads that got a recorded result although they may mean something else, such as a search for
// "refund status" that got the result of "refund policy".
func (c comparison) ambiguousReads(of *Case) (lines []string) {
	for _, read := range c.calls {
		if read.order == 0 || read.unrecorded || !of.isRead(read.Tool) {
			continue
		}
		if paths := of.distance(read.entry, []byte(read.Arguments)).Doubts; len(paths) > 0 {
			addOnce(&lines, "%s got the result of call %d, but its %s may mean something else", read, read.entry+1, listPaths(paths))
			addOnce(&lines, "to accept it, set in call %d: %s", read.entry+1, truncate.Marked(of.Calls[read.entry].TolerateLine(paths), 1000))
		}
	}
	return lines
}

// replacedReads describes the unrecorded reads that the agent made instead of a recorded one, such as a search for
// "total < 100" in a case that searches for "total > 100". An unrecorded read in addition to the recorded ones is harmless.
func (c comparison) replacedReads(of *Case) (lines []string) {
	wasRead := func(entry int) bool {
		return slices.ContainsFunc(c.calls, func(call comparedCall) bool {
			return call.Tool == of.Calls[entry].Tool && of.conflicts(entry, []byte(call.Arguments)) == 0
		})
	}
	for _, read := range c.calls {
		if !read.unrecorded || !of.isRead(read.Tool) {
			continue
		}
		for i, entry := range of.Calls {
			if entry.Tool == read.Tool && !entry.IsDecisionOnly() && !wasRead(i) {
				addOnce(&lines, "the agent did not make call %d, and %s has no recorded result", i+1, read)
				addOnce(&lines, "if that read is right too, %s", readAdvice(read, "after", i))
				break
			}
		}
	}
	return lines
}
