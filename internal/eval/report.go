package eval

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
)

// Report holds the finished trials of a [Suite].
type Report struct {
	// Spec, Version and Model identify the agent.
	Spec, Version, Model string
	// PassRate is [Suite.PassRate].
	PassRate float64
	Trials   []Trial
	// Warnings describes problems of the cases that change no status.
	Warnings []string
}

// Count returns the number of trials with a status.
func (r Report) Count(status Status) (n int) {
	for _, trial := range r.Trials {
		if trial.Status == status {
			n++
		}
	}
	return n
}

// Check holds the repetitions of one trial, such as those of the case refund in which call 2 fails.
type Check struct {
	Case  string `json:"case"`
	Trial string `json:"trial"`
	// Passed and Failed count repetitions. Skipped, inconclusive and errored ones do not affect the pass rate.
	Passed int `json:"passed"`
	Failed int `json:"failed"`
	// Met reports that the failures, if any, are within the required pass rate.
	Met bool `json:"met"`
}

func (t Trial) belongsTo(check Check) bool {
	return check.Case == t.Case.Name && check.Trial == t.checkName()
}

// Checks applies the pass rate to each trial's repetitions, so that reliable cases cannot hide one that always fails.
func (r Report) Checks() (checks []Check) {
	for _, t := range r.Trials {
		i := slices.IndexFunc(checks, t.belongsTo)
		if i < 0 {
			i = len(checks)
			checks = append(checks, Check{Case: t.Case.Name, Trial: t.checkName()})
		}
		check := &checks[i]
		check.Passed += int(boolToFloat(t.Status == Passed))
		check.Failed += int(boolToFloat(t.Status == Failed))
		check.Met = check.Failed == 0 || check.rate() >= cmp.Or(r.PassRate, 1)-1e-9 // 0.7 has no exact binary form
	}
	return checks
}

func (c Check) rate() float64 { return float64(c.Passed) / float64(c.Passed+c.Failed) }

// Err returns why the evaluation did not succeed, or nil.
func (r Report) Err() error {
	var reasons []string
	if slices.ContainsFunc(r.Checks(), func(check Check) bool { return !check.Met }) {
		reasons = append(reasons, fmt.Sprintf("%d of %d trials failed", r.Count(Failed), len(r.Trials)))
	}
	if n := r.Count(Inconclusive); n > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d trials were inconclusive", n, len(r.Trials)))
	}
	if n := r.Count(Errored); n > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d trials had an error", n, len(r.Trials)))
	}
	if len(reasons) == 0 {
		return nil
	}
	return errors.New(strings.Join(reasons, "; "))
}

// Details returns the failures, the judge's grades and the differences, one per line, with invisible characters escaped.
func (t Trial) Details() []string {
	lines := slices.Clone(t.Failures)
	for _, pass := range []bool{false, true} {
		for _, grade := range t.Grades {
			if grade.Pass == pass {
				lines = append(lines, grade.String())
			}
		}
	}
	lines = append(lines, t.Differences...)
	for i, line := range lines {
		lines[i] = visible.Line(line)
	}
	return lines
}

// align returns the lines of a table whose cells are separated by tabs.
func align(rows []string) []string {
	var aligned strings.Builder
	table := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(rows, "\n"))
	_ = table.Flush() // a Builder does not fail
	return slices.Collect(strings.Lines(aligned.String()))
}

// Table returns one row for each trial, with its details below it, and then the warnings and the totals.
func (r Report) Table() string {
	var out strings.Builder
	rows := []string{"CASE\tTRIAL\tRESULT\tTURNS\tTOKENS\tCOST"}
	for _, t := range r.Trials {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%d\t%d\t%s", visible.Line(t.Case.Name), visible.Line(t.Name()), t.Status, t.Turns, t.Tokens, formatCost(t.Cost)))
	}
	for i, row := range align(rows) {
		out.WriteString(row)
		if i > 0 {
			for _, line := range r.Trials[i-1].Details() {
				out.WriteString("    " + line + "\n")
			}
		}
	}
	out.WriteByte('\n')
	for _, warning := range r.Warnings {
		out.WriteString("warning: " + visible.Line(warning) + "\n")
	}
	for _, check := range r.Checks() {
		if r.PassRate > 0 && r.PassRate < 1 && check.Failed > 0 {
			fmt.Fprintf(&out, "%s: %d of %d passed (%s), which %s the pass rate of %s\n", visible.Line(check.Case+", "+check.Trial),
				check.Passed, check.Passed+check.Failed, percent(check.rate()), map[bool]string{true: "meets", false: "is below"}[check.Met], percent(r.PassRate))
		}
	}
	return out.String() + r.totals() + "\n"
}

func (r Report) totals() string {
	line := fmt.Sprintf("%d passed, %d failed", r.Count(Passed), r.Count(Failed))
	for _, other := range []struct {
		status Status
		text   string
	}{{Inconclusive, "inconclusive"}, {Errored, "with an error"}, {Skipped, "skipped"}} {
		if n := r.Count(other.status); n > 0 {
			line += fmt.Sprintf(", %d %s", n, other.text)
		}
	}
	var agent, judge journal.Spend
	for _, t := range r.Trials {
		agent = agent.Add(journal.Spend{Tokens: t.Tokens, Cost: t.Cost})
		for _, grade := range t.Grades {
			judge = judge.Add(journal.Spend{Tokens: grade.Tokens, Cost: grade.Cost})
		}
	}
	line += "; " + formatSpend(agent)
	if judge.Tokens > 0 {
		line += "; judge: " + formatSpend(judge)
	}
	return line
}

func formatSpend(spend journal.Spend) string {
	if spend.Cost == 0 {
		return fmt.Sprintf("%d tokens", spend.Tokens)
	}
	return fmt.Sprintf("%d tokens, cost %s", spend.Tokens, formatCost(spend.Cost))
}

func percent(rate float64) string {
	return strings.TrimSuffix(fmt.Sprintf("%.1f", 100*rate), ".0") + "%"
}

// formatCost returns "-" for the cost of a model without a price.
func formatCost(cost float64) string {
	switch {
	case cost == 0:
		return "-"
	case cost < 0.001:
		return strings.TrimRight(strconv.FormatFloat(cost, 'f', 10, 64), "0")
	default:
		return strconv.FormatFloat(cost, 'f', 4, 64)
	}
}
