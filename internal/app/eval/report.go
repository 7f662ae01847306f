package eval

import (
	"encoding/xml"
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
	Spec   string
	Trials []Trial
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

// Details returns the failures and the differences, one per line, with invisible characters escaped.
func (t Trial) Details() (lines []string) {
	for _, line := range slices.Concat(t.Failures, t.Differences) {
		lines = append(lines, visible.Line(line))
	}
	return lines
}

// Table returns one row for each trial, with its details below it, and the totals.
func (r Report) Table() string {
	var aligned, out strings.Builder
	var total journal.Spend
	table := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CASE\tTRIAL\tRESULT\tTURNS\tTOKENS\tCOST")
	for _, t := range r.Trials {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%d\t%s\n", visible.Line(t.Case.Name), visible.Line(t.Name()), t.Status, t.Turns, t.Tokens, formatCost(t.Cost))
		total = total.Add(journal.Spend{Tokens: t.Tokens, Cost: t.Cost})
	}
	_ = table.Flush() // a Builder does not fail
	for i, row := range slices.Collect(strings.Lines(aligned.String())) {
		if out.WriteString(row); i > 0 {
			for _, line := range r.Trials[i-1].Details() {
				out.WriteString("    " + line + "\n")
			}
		}
	}
	fmt.Fprintf(&out, "\n%d passed, %d failed", r.Count(Passed), r.Count(Failed))
	if skipped := r.Count(Skipped); skipped > 0 {
		fmt.Fprintf(&out, ", %d skipped", skipped)
	}
	if fmt.Fprintf(&out, "; %d tokens", total.Tokens); total.Cost > 0 {
		fmt.Fprintf(&out, ", cost %s", formatCost(total.Cost))
	}
	return out.String() + "\n"
}

// formatCost returns "-" for the cost of a model without a price.
func formatCost(cost float64) string {
	switch {
	case cost == 0:
		return "-"
	case cost < 0.001:
		return strconv.FormatFloat(cost, 'f', -1, 64)
	default:
		return strconv.FormatFloat(cost, 'f', 4, 64)
	}
}

type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Time     string      `xml:"time,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Class   string        `xml:"classname,attr"`
	Name    string        `xml:"name,attr"`
	File    string        `xml:"file,attr"`
	Time    string        `xml:"time,attr"`
	Failure *junitMessage `xml:"failure"`
	Skipped *junitMessage `xml:"skipped"`
	Output  string        `xml:"system-out"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// JUnit returns the report as JUnit XML, with one test case for each trial.
func (r Report) JUnit() ([]byte, error) {
	suite := junitSuite{Name: r.Spec, Tests: len(r.Trials), Failures: r.Count(Failed), Skipped: r.Count(Skipped)}
	seconds := 0.0
	for _, t := range r.Trials {
		details := t.Details()
		usage := fmt.Sprintf("turns %d, tokens %d, cost %s", t.Turns, t.Tokens, formatCost(t.Cost))
		one := junitCase{
			Class: r.Spec + "." + t.Case.Name, Name: t.Name(), File: t.Case.File, Time: fmt.Sprintf("%.3f", t.Duration.Seconds()),
			Output: strings.Join(append(details, usage), "\n"),
		}
		switch t.Status {
		case Failed:
			one.Failure = &junitMessage{details[0], strings.Join(details, "\n")}
		case Skipped:
			one.Skipped = &junitMessage{Message: details[len(details)-1]}
		}
		suite.Cases, seconds = append(suite.Cases, one), seconds+t.Duration.Seconds()
	}
	suite.Time = fmt.Sprintf("%.3f", seconds)
	encoded, err := xml.MarshalIndent(struct {
		XMLName xml.Name   `xml:"testsuites"`
		Suite   junitSuite `xml:"testsuite"`
	}{Suite: suite}, "", "  ")
	return []byte(xml.Header + string(encoded) + "\n"), err
}
