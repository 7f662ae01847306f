package eval

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

// Summary aggregates trials.
type Summary struct {
	// Case is "" for all cases.
	Case         string `json:"case,omitempty"`
	Passed       int    `json:"passed"`
	Failed       int    `json:"failed"`
	Inconclusive int    `json:"inconclusive"`
	Errors       int    `json:"errors"`
	Skipped      int    `json:"skipped"`
	// PassRate is nil if no trial passed or failed. The means cover only the trials that passed or failed.
	PassRate   *float64 `json:"pass_rate"`
	MeanTurns  float64  `json:"mean_turns"`
	MeanTokens float64  `json:"mean_tokens"`
	MeanCost   float64  `json:"mean_cost"`
}

// summarize aggregates the trials of the case with a name, or all of them for "".
func (r Report) summarize(name string) Summary {
	r.Trials = slices.DeleteFunc(slices.Clone(r.Trials), func(t Trial) bool { return name != "" && t.Case.Name != name })
	s := Summary{
		Case:         name,
		Passed:       r.Count(Passed),
		Failed:       r.Count(Failed),
		Inconclusive: r.Count(Inconclusive),
		Errors:       r.Count(Errored),
		Skipped:      r.Count(Skipped),
	}
	runs := 0.0
	for _, t := range r.Trials {
		if (t.Status == Passed || t.Status == Failed) && t.label == "" {
			runs++
			s.MeanTurns += float64(t.Turns)
			s.MeanTokens += float64(t.Tokens)
			s.MeanCost += t.Cost
		}
	}
	if runs > 0 {
		s.PassRate = new(float64(s.Passed) / float64(s.Passed+s.Failed))
		s.MeanTurns = s.MeanTurns / runs
		s.MeanTokens = s.MeanTokens / runs
		s.MeanCost = s.MeanCost / runs
	}
	return s
}

func (r Report) caseNames() (names []string) {
	for _, t := range r.Trials {
		names = append(names, t.Case.Name)
	}
	return slices.Compact(names)
}

func (s Summary) cells() [4]string {
	if s.PassRate == nil {
		return [4]string{"-", "-", "-", "-"}
	}
	return [4]string{
		fmt.Sprintf("%s (%d/%d)", percent(*s.PassRate), s.Passed, s.Passed+s.Failed),
		fmt.Sprintf("%.1f", s.MeanTurns), fmt.Sprintf("%.0f", s.MeanTokens), formatCost(s.MeanCost),
	}
}

// Comparison returns a table of each case's pass rate and mean turns, tokens and cost, in a baseline and in r.
func (r Report) Comparison(baseline Report) string {
	rows := []string{"CASE\tPASS RATE\tTURNS\tTOKENS\tCOST"}
	for _, name := range append(r.caseNames(), "") {
		row := visible.Line(cmp.Or(name, "(all)"))
		before := baseline.summarize(name).cells()
		after := r.summarize(name).cells()
		for i := range before {
			row += "\t" + before[i] + " -> " + after[i]
		}
		rows = append(rows, row)
	}
	title := visible.Line(fmt.Sprintf("Baseline %s (%.8s, %s) -> %s (%.8s, %s)", baseline.Spec, baseline.Version, baseline.Model, r.Spec, r.Version, r.Model))
	out := title + "\n" + strings.Join(align(rows), "") + "\nBaseline: " + baseline.totals() + "\n"
	if i := slices.IndexFunc(baseline.Trials, func(t Trial) bool { return t.Status == Errored }); i >= 0 {
		out += "    " + baseline.Trials[i].Details()[0] + "\n"
	}
	return out
}

// Document is a report in the form that "runtime eval --json" prints.
type Document struct {
	Spec             string          `json:"spec"`
	Version          string          `json:"version"`
	Model            string          `json:"model"`
	OK               bool            `json:"ok"`
	RequiredPassRate float64         `json:"required_pass_rate"`
	Summary          Summary         `json:"summary"`
	Cases            []Summary       `json:"cases"`
	Checks           []Check         `json:"checks"`
	Trials           []trialDocument `json:"trials"`
	Warnings         []string        `json:"warnings"`
	Baseline         *Document       `json:"baseline,omitempty"`
}

type trialDocument struct {
	Case        string         `json:"case"`
	File        string         `json:"file"`
	Name        string         `json:"name"`
	Fault       *faultDocument `json:"fault,omitempty"`
	Status      string         `json:"status"`
	Reasons     []string       `json:"reasons"`
	Differences []string       `json:"differences"`
	Grades      []Grade        `json:"judge,omitempty"`
	Turns       int            `json:"turns"`
	Tokens      int64          `json:"tokens"`
	Cost        float64        `json:"cost"`
	DurationMS  int64          `json:"duration_ms"`
}

type faultDocument struct {
	Call    int    `json:"call"`
	Tool    string `json:"tool"`
	Outcome string `json:"outcome"`
}

// Document returns the report for encoding as JSON. Its lists are never null.
func (r Report) Document() *Document {
	d := &Document{
		Spec:             r.Spec,
		Version:          r.Version,
		Model:            r.Model,
		OK:               r.Err() == nil,
		RequiredPassRate: cmp.Or(r.PassRate, 1),
		Summary:          r.summarize(""),
		Cases:            []Summary{},
		Checks:           append([]Check{}, r.Checks()...),
		Trials:           []trialDocument{},
		Warnings:         append([]string{}, r.Warnings...),
	}
	for _, name := range r.caseNames() {
		d.Cases = append(d.Cases, r.summarize(name))
	}
	for _, t := range r.Trials {
		trialEntry := trialDocument{
			Case:        t.Case.Name,
			File:        t.Case.File,
			Name:        t.Name(),
			Status:      strings.ToLower(string(t.Status)),
			Reasons:     append([]string{}, t.Failures...),
			Differences: append([]string{}, t.Differences...),
			Grades:      t.Grades,
			Turns:       t.Turns,
			Tokens:      t.Tokens,
			Cost:        t.Cost,
			DurationMS:  t.Duration.Milliseconds(),
		}
		if t.Fault.Outcome != "" {
			trialEntry.Fault = &faultDocument{t.Fault.Call + 1, t.Case.Calls[t.Fault.Call].Tool, string(t.Fault.Outcome)}
		}
		d.Trials = append(d.Trials, trialEntry)
	}
	return d
}
