package policy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/policyreplay"
	"github.com/psych-systems/psych-go/journal"
)

const ruleReason = "The rule says so."

// The tools that bring a label before the call under test, and that observe the labels after it.
var source, probe = step{"base__source", "{}"}, step{"base__probe", "{}"}

// rule returns the rule "named", which lists the tool's name.
func (c cell) rule(then journal.Verdict, when string) []approval.Rule {
	return []approval.Rule{{Name: "named", Tools: []string{c.name}, When: when, Then: then, Reason: ruleReason}}
}

// prefix returns a pattern that matches the tool without being its name.
func (c cell) prefix() string { return c.name[:len(c.name)-1] + "*" }

// pattern returns the tool's pattern for approvals and labels, which reject the name of a tool that is gated by name.
func (c cell) pattern() string {
	if c.row.Gate == toolkind.ByName {
		return c.prefix()
	}
	return c.name
}

// has returns the condition that a call has a word.
func (c cell) has(word string) string {
	return fmt.Sprintf("args.%s == '%s'", c.field, c.valueOf(word))
}

// hold makes the tool's calls wait for an approval.
func (w *world) hold() { w.options.Approvals.Custom = w.rule(journal.VerdictAsk, "") }

// holdAndReject makes the approver deny the tool's calls.
func (w *world) holdAndReject() {
	w.hold()
	w.decide = func(id string, wait journal.Suspended) error {
		return w.runtime.Runs().Deny(w.t.Context(), id, wait.CallID, approver, "Not today.")
	}
}

// holdAndEdit makes the approver replace the word of the tool's calls with the second one.
func (w *world) holdAndEdit() {
	w.hold()
	w.decide = func(id string, wait journal.Suspended) error { return w.approveWith(id, wait, second) }
}

func (w *world) approveWith(id string, wait journal.Suspended, word string) error {
	return w.runtime.Runs().Approve(w.t.Context(), id, wait.CallID, approver, psych.WithArguments([]byte(w.shown().call(word).Arguments)))
}

// wantHeldOnce checks that the approver saw the call once, with its arguments and the rule's reason.
func (w *world) wantHeldOnce() {
	w.t.Helper()
	want := w.shown().call(first)
	if len(w.held) != 1 || (step{w.held[0].Name, string(w.held[0].Arguments)}) != want || w.held[0].Rule != "named" ||
		!strings.Contains(w.held[0].Because, ruleReason) {
		w.t.Errorf("the approver saw %+v, want %v", w.held, want)
	}
}

func checkDeny(w *world) {
	w.options.Approvals.Custom = w.rule(journal.VerdictDeny, w.has(first))
	w.wantDenied(w.play(w.calling(first)), "named", ruleReason)
	w.wantResult(w.play(w.calling(second)), second)
}

func checkApprove(w *world) {
	w.hold()
	approve := w.decide
	w.decide = func(id string, wait journal.Suspended) error {
		if w.executions.Load() != 0 {
			w.t.Error("the tool ran before the approval")
		}
		return approve(id, wait)
	}
	w.wantResult(w.play(w.calling(first)), first)
	if w.wantHeldOnce(); w.executions.Load() > 1 {
		w.t.Errorf("the tool ran %d times", w.executions.Load())
	}
}

func checkReject(w *world) {
	w.holdAndReject()
	w.wantDenied(w.play(w.calling(first)), gate.ByApprover, "Not today.")
	w.wantHeldOnce()
}

// checkEdit checks that the rules apply to an edit, and that the tool receives it.
func checkEdit(w *world) {
	w.hold()
	w.options.Approvals.Custom = append(w.options.Approvals.Custom,
		approval.Rule{Name: "small", Tools: []string{w.name}, When: w.has(large), Then: journal.VerdictDeny, Reason: "Too large."})
	w.decide = func(id string, wait journal.Suspended) error {
		if err := w.approveWith(id, wait, large); err == nil || !strings.Contains(err.Error(), "Too large.") {
			return fmt.Errorf("an edit that a rule denies gave %v", err)
		}
		return w.approveWith(id, wait, second)
	}
	run := w.play(w.calling(first))
	w.wantResult(run, second)
	if w.wantHeldOnce(); strings.Contains(run.Text, resultOf(first)) || w.executions.Load() > 1 {
		w.t.Errorf("after %d executions the model read %q", w.executions.Load(), run.Text)
	}
}

// checkKind denies the first word if tool.kind has the row's value, and the second if it does not. A condition that
// fails would deny both.
func checkKind(w *world) {
	w.options.Approvals.Custom = w.rule(journal.VerdictDeny, fmt.Sprintf("(tool.kind == '%s') == (%s)", w.row.Kind, w.has(first)))
	w.wantDenied(w.play(w.calling(first)), "named", ruleReason)
	w.wantResult(w.play(w.calling(second)), second)
}

// denyName is a Go policy that denies one tool.
type denyName string

func (d denyName) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	if call.Name == string(d) {
		return approval.Verdict{Action: approval.Deny}, nil
	}
	return approval.Verdict{}, nil
}

// checkBroadRules checks each way to stop a call other than a rule with the tool's name. None applies to a tool that
// is gated by name, and the record of its call has no verdict.
func checkBroadRules(t *testing.T, c cell) {
	for rule, configure := range map[string]func(*psych.Options){
		"prefix": func(o *psych.Options) {
			o.Approvals.Custom = []approval.Rule{{Name: "prefix", Tools: []string{c.prefix()}, Then: journal.VerdictDeny}}
		},
		"all": func(o *psych.Options) {
			o.Approvals.Custom = []approval.Rule{{Name: "all", When: fmt.Sprintf("tool.kind == '%s' && tool.server != 'base'", c.row.Kind), Then: journal.VerdictDeny}}
		},
		gate.ByAlways: func(o *psych.Options) { o.Approvals.Always = []string{c.pattern()} },
		gate.BySelectors: func(o *psych.Options) {
			o.Approvals = approval.Rules{Selectors: []string{"@read-only", "@write", "@destructive"}, Never: []string{"base__*", "shelf__*"}}
		},
		gate.ByPolicy: func(o *psych.Options) { o.Policy = denyName(c.name) },
	} {
		t.Run(rule, func(t *testing.T) {
			inWorld(func(w *world) {
				configure(&w.options)
				run := w.play(w.calling(first))
				call := w.outcome(run)
				if w.row.Gate == toolkind.NoSelectors && rule == gate.BySelectors {
					if w.wantResult(run, first); len(w.held) > 0 || call.Rule != gate.ByDefault {
						w.t.Errorf("the call has the verdict %q by %q after %d waits", call.Verdict, call.Rule, len(w.held))
					}
					return
				}
				if w.row.Gate != toolkind.ByName {
					if len(w.held) > 0 {
						call.Rule = w.held[0].Rule
					}
					if call.Rule != rule || (len(w.held) == 0) != (call.Outcome == journal.OutcomeRefused) {
						w.t.Errorf("the call is %s by %q after %d waits", call.Outcome, call.Rule, len(w.held))
					}
					return
				}
				if w.wantResult(run, first); len(w.held) > 0 || w.target == nil && (call.Verdict != "" || call.Rule != "") {
					w.t.Errorf("the call has the verdict %q by %q after %d waits", call.Verdict, call.Rule, len(w.held))
				}
			})(t, c)
		})
	}
}

// labels returns a label for the tool, and one for another tool.
func (c cell) labels() map[string][]string {
	return map[string][]string{"own": {c.pattern()}, "unrelated": {source.Name}}
}

// brings returns those of [cell.labels] that the tool's result brings.
func (c cell) brings() []string {
	switch {
	case c.row.AllLabels:
		return []string{"own", "unrelated"}
	case c.row.Gate == toolkind.ByName:
		return nil
	default:
		return []string{"own"}
	}
}

func checkLabelsBrought(w *world) {
	w.options.Approvals.Labels = w.labels()
	w.options.Approvals.Custom = []approval.Rule{{Name: "probe", Tools: []string{probe.Name}, When: "size(labels) >= 0", Then: journal.VerdictAsk}}
	if w.play(append(w.calling(first), probe)); len(w.held) != 1 {
		w.t.Fatalf("the approver saw %+v", w.held)
	}
	var got []string
	for _, label := range w.held[0].Labels {
		byMount := w.name == toolkind.ReadFile && label.Tool == "run_code" // the program had the file before it made the call
		if got = append(got, label.Name); label.Tool != w.name && !byMount {
			w.t.Errorf("%+v does not name %s", label, w.name)
		}
	}
	if slices.Sort(got); !slices.Equal(got, w.brings()) {
		w.t.Errorf("the next call has the labels %v, want %v", got, w.brings())
	}
}

func checkLabelsRead(w *world) {
	w.options.Approvals.Labels = map[string][]string{"untrusted": {source.Name}}
	w.options.Approvals.Custom = w.rule(journal.VerdictDeny, "'untrusted' in labels")
	w.wantDenied(w.play(append([]step{source}, w.calling(first)...)), "named", ruleReason)
	w.wantResult(w.play(w.calling(first)), first)
}

// wantBacktest checks the calls that other rules would decide differently, each given as "TOOL VERDICT".
func (w *world) wantBacktest(custom []approval.Rule, labels map[string][]string, want ...string) {
	w.t.Helper()
	settings, err := gate.Compile(approval.Rules{Selectors: []string{}, Custom: custom, Labels: labels})
	check(w.t, err)
	report, err := policyreplay.Run(w.t.Context(), policyreplay.Options{
		Store: w.store, Examples: 10, Gate: func(string) gate.Rules { return gate.Rules{Process: settings} },
	})
	check(w.t, err)
	var got []string
	for _, group := range report.Groups {
		for _, example := range group.Examples {
			got = append(got, fmt.Sprint(example.Tool, " ", example.New.Verdict))
		}
	}
	if !slices.Equal(got, want) || report.Changed != len(want) || report.Unchecked+report.UnreadableRuns+report.LabelsIncomplete > 0 {
		w.t.Errorf("with %+v: got %q, want %q\n%s", custom, got, want, strings.Join(report.Lines(), "\n"))
	}
}

func checkBacktestOfAllowedCall(w *world) {
	w.wantResult(w.play(w.calling(second)), second)
	w.play(append(w.calling(first), probe))
	w.wantBacktest(nil, nil)
	w.wantBacktest(w.rule(journal.VerdictDeny, w.has(first)), nil, w.shown().name+" deny")
	w.wantBacktest(w.rule(journal.VerdictAsk, fmt.Sprintf("tool.kind == '%s' && %s", w.row.Kind, w.has(first))), nil, w.shown().name+" ask")
	for label := range w.labels() {
		var want []string
		if slices.Contains(w.brings(), label) {
			want = []string{probe.Name + " deny"}
		}
		rule := approval.Rule{Name: "probe", Tools: []string{probe.Name}, When: fmt.Sprintf("'%s' in labels", label), Then: journal.VerdictDeny}
		w.wantBacktest([]approval.Rule{rule}, w.labels(), want...)
	}
}

func checkBacktestOfDeniedCall(w *world) {
	w.options.Approvals.Custom = w.rule(journal.VerdictDeny, w.has(first))
	w.wantDenied(w.play(w.calling(first)), "named", ruleReason)
	w.wantBacktest(w.options.Approvals.Custom, nil)
	w.wantBacktest(nil, nil, w.shown().name+" allow")
}
