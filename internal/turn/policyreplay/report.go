package policyreplay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Report is the result of a test. Its JSON form is the output of "policy test --json".
type Report struct {
	Since time.Time `json:"since"`
	// Checked counts the calls that were decided again, and Changed those of them that got another verdict or other approvers.
	Checked int `json:"checked"`
	Changed int `json:"changed"`
	// Unchecked counts the other calls, and UncheckedBecause divides them by reason.
	Unchecked        int          `json:"unchecked"`
	UncheckedBecause map[Skip]int `json:"unchecked_because"`
	// Rebound counts the checked calls whose arguments the bindings would have changed.
	Rebound int `json:"rebound,omitempty"`
	// PolicyAssumed counts the checked calls that a Go policy decided. The test repeats its recorded verdict.
	PolicyAssumed int `json:"policy_assumed"`
	// LabelsIncomplete counts the checked calls that may lack labels, because an earlier Run or a sub-agent's is missing.
	LabelsIncomplete int `json:"labels_incomplete"`
	UnreadableRuns   int `json:"unreadable_runs"`
	// Groups holds the changed calls by new rule, largest group first.
	Groups []*Group `json:"groups"`

	groups map[Decision]*Group
}

// Skip is the reason why a call cannot be decided again.
type Skip string

// The reasons. skipDescriptions explains them.
const (
	SkipAccess     Skip = "access"
	SkipArguments  Skip = "arguments"
	SkipUndecided  Skip = "undecided"
	SkipUnrecorded Skip = "arguments_not_recorded"
	SkipClass      Skip = "class_not_recorded"
	SkipSchema     Skip = "schema_not_recorded"
	SkipTenant     Skip = "tenant_denied"
)

var skipDescriptions = map[Skip]string{
	SkipAccess:     "denied by @access, which comes before any rule",
	SkipArguments:  "denied by @arguments, which comes before any rule",
	SkipUndecided:  "ended before the gate decided",
	SkipUnrecorded: "stopped in a program, and the arguments were not recorded",
	SkipClass:      "the verdict depends on the tool's class, which an older release did not record",
	SkipSchema:     "lacks a bound argument, and its tool's schema was not recorded",
	SkipTenant:     "the tenant is deleted, or its stored policy is unreadable",
}

// Decision is a verdict and the rule that gave it.
type Decision struct {
	Verdict journal.Verdict `json:"verdict"`
	// Rule is "" if it was not recorded.
	Rule string `json:"rule,omitempty"`
}

// Group holds the calls to which one rule gives a new verdict, or which it holds for other approvers.
type Group struct {
	Decision

	Count int `json:"count"`
	// Was divides Count by old verdict.
	Was map[journal.Verdict]int `json:"was"`
	// Examples holds the most recent calls, newest first.
	Examples []Example `json:"examples"`
}

// Example is a call that gets another verdict, or other approvers.
type Example struct {
	RunID  string         `json:"run_id"`
	CallID string         `json:"call_id"`
	Scope  messages.Scope `json:"scope"`
	At     time.Time      `json:"at"`
	Tool   string         `json:"tool"`
	// Arguments is escaped and may be truncated, so it is not always valid JSON.
	Arguments string `json:"arguments"`
	// Edited reports that Arguments is an approver's edit.
	Edited bool     `json:"edited,omitempty"`
	Labels []string `json:"labels,omitempty"`
	Old    Decision `json:"old"`
	New    Decision `json:"new"`
	// OldApprovers holds the groups of each wait that the call has had, and NewApprovers those of each that it would have.
	OldApprovers [][]string `json:"old_approvers,omitempty"`
	NewApprovers [][]string `json:"new_approvers,omitempty"`
}

func newReport(since time.Time) Report {
	return Report{Since: since, UncheckedBecause: map[Skip]int{}, Groups: []*Group{}, groups: map[Decision]*Group{}}
}

func (r *Report) skip(reason Skip) {
	r.Unchecked++
	r.UncheckedBecause[reason]++
}

func (r *Report) add(example Example, limit int) {
	group := r.groups[example.New]
	if group == nil {
		group = &Group{Decision: example.New, Was: map[journal.Verdict]int{}, Examples: []Example{}}
		r.groups[example.New] = group
		r.Groups = append(r.Groups, group)
	}
	r.Changed++
	group.Count++
	group.Was[example.Old.Verdict]++
	i, _ := slices.BinarySearchFunc(group.Examples, example, func(a, b Example) int { return b.At.Compare(a.At) })
	group.Examples = slices.Insert(group.Examples, i, example)[:min(len(group.Examples)+1, limit)]
}

func (r *Report) sort() {
	slices.SortFunc(r.Groups, func(a, b *Group) int {
		return cmp.Or(b.Count-a.Count, cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Verdict, b.Verdict))
	})
}

// Lines formats the report for a terminal.
func (r *Report) Lines() (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, visible.Line(fmt.Sprintf(format, args...))) }
	for _, group := range r.Groups {
		var was []string
		for _, verdict := range slices.Sorted(maps.Keys(group.Was)) {
			change := fmt.Sprintf("%s -> %s", verdict, group.Verdict)
			if verdict == group.Verdict {
				change = "with other approvers"
			}
			was = append(was, fmt.Sprintf("%d %s", group.Was[verdict], change))
		}
		add("%s: %s (%s)", group.Rule, units.Plural(group.Count, "call"), strings.Join(was, ", "))
		for _, example := range group.Examples {
			add("  %s  %s  %s call %s  %s", example.At.Local().Format(time.DateTime), example.Scope, example.RunID, example.CallID, example.details())
			add("    %s %s", example.Tool, example.Arguments)
		}
		if more := group.Count - len(group.Examples); more > 0 && len(group.Examples) > 0 {
			add("  and %d more", more)
		}
		add("")
	}
	add("Checked %s since %s: %d would be decided differently. %d could not be checked.",
		units.Plural(r.Checked, "call"), r.Since.Local().Format(time.DateTime), r.Changed, r.Unchecked)
	for _, reason := range slices.Sorted(maps.Keys(r.UncheckedBecause)) {
		add("  %d not checked: %s", r.UncheckedBecause[reason], skipDescriptions[reason])
	}
	if r.Rebound > 0 {
		add("  %d checked with other arguments, which bind would have set", r.Rebound)
	}
	if r.PolicyAssumed > 0 {
		add("  %d checked on the assumption that the Go policy repeats its recorded verdict", r.PolicyAssumed)
	}
	if r.LabelsIncomplete > 0 {
		add("  %d checked with labels that may be incomplete: an earlier Run of the conversation is missing, or they came from memory", r.LabelsIncomplete)
	}
	if r.UnreadableRuns > 0 {
		add("  %s could not be read: corrupt, or written by a newer release", units.Plural(r.UnreadableRuns, "Run"))
	}
	return lines
}

func (e Example) details() string {
	text := "was " + string(e.Old.Verdict)
	if e.Old.Rule != "" {
		text += " by " + e.Old.Rule
	}
	hasGroups := len(e.OldApprovers)+len(e.NewApprovers) > 0
	if hasGroups && e.New.Verdict == journal.VerdictAsk {
		text += "; approvers: " + describeSteps(e.OldApprovers) + " -> " + describeSteps(e.NewApprovers)
	}
	if e.Edited {
		text += "; edited arguments"
	}
	if len(e.Labels) > 0 {
		text += "; labels: " + strings.Join(e.Labels, ", ")
	}
	return text
}
