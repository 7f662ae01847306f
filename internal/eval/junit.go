package eval

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/visible"
)

type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Time     string      `xml:"time,attr"`
	Cases    []junitCase `xml:"testcase"`
	Warnings string      `xml:"system-err,omitempty"`
}

type junitCase struct {
	Class   string        `xml:"classname,attr"`
	Name    string        `xml:"name,attr"`
	File    string        `xml:"file,attr"`
	Time    string        `xml:"time,attr"`
	Failure *junitMessage `xml:"failure"`
	Error   *junitMessage `xml:"error"`
	Skipped *junitMessage `xml:"skipped"`
	// Flaky is Surefire's element for a failure that does not fail the build.
	Flaky  *junitMessage `xml:"flakyFailure"`
	Output string        `xml:"system-out"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Type    string `xml:"type,attr,omitempty"`
	Text    string `xml:",chardata"`
}

// JUnit returns the report as JUnit XML, with one test case for each trial. It has a failure or an error exactly if
// [Report.Err] is not nil.
func (r Report) JUnit() ([]byte, error) {
	suite := junitSuite{Name: r.Spec, Tests: len(r.Trials)}
	seconds := 0.0
	checks := r.Checks()
	for _, t := range r.Trials {
		details := t.Details()
		usage := fmt.Sprintf("turns %d, tokens %d, cost %s", t.Turns, t.Tokens, formatCost(t.Cost))
		testCase := junitCase{
			Class:  r.Spec + "." + t.Case.Name,
			Name:   t.Name(),
			File:   t.Case.File,
			Time:   fmt.Sprintf("%.3f", t.Duration.Seconds()),
			Output: strings.Join(append(details, usage), "\n"),
		}
		switch {
		case t.Status == Failed && checks[slices.IndexFunc(checks, t.belongsTo)].Met:
			testCase.Flaky = &junitMessage{details[0], "", strings.Join(details, "\n")}
		case t.Status == Failed:
			testCase.Failure = &junitMessage{details[0], "", strings.Join(details, "\n")}
			suite.Failures++
		case t.Status == Errored, t.Status == Inconclusive:
			testCase.Error = &junitMessage{details[0], string(t.Status), strings.Join(details, "\n")}
			suite.Errors++
		case t.Status == Skipped:
			testCase.Skipped = &junitMessage{Message: details[len(details)-1]}
			suite.Skipped++
		}
		suite.Cases = append(suite.Cases, testCase)
		seconds += t.Duration.Seconds()
	}
	for _, warning := range r.Warnings {
		suite.Warnings += visible.Line(warning) + "\n"
	}
	suite.Time = fmt.Sprintf("%.3f", seconds)
	encoded, err := xml.MarshalIndent(struct {
		XMLName xml.Name   `xml:"testsuites"`
		Suite   junitSuite `xml:"testsuite"`
	}{Suite: suite}, "", "  ")
	return []byte(xml.Header + string(encoded) + "\n"), err
}
