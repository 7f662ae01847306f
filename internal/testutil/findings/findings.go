// Package findings decides which findings of a simulation fail its test.
//
// A serious finding, such as a foreign token or a repeated write, always fails. A minor one is a needless unknown outcome,
// login or failure, or a missing report. A short run can meet a rare minor finding by chance, so there it fails only if
// three cases have it. That could hide a regression, so "make simulate" passes the flag -strict, with which one case is enough.
package findings

import (
	"flag"
	"testing"
)

var strict = flag.Bool("strict", false, "fail a simulation if even one case has a minor finding")

// failingCases is the number of cases with the same minor finding that fail a test without -strict.
const failingCases = 3

// Finding is a broken invariant, with the cases that have broken it.
type Finding struct {
	Invariant string
	IsMinor   bool
	Cases     int
	// Example describes one of the cases, and how to repeat it.
	Example string
}

// Report fails the test, or only logs the finding if it is minor and rare.
func Report(tb testing.TB, found Finding) {
	tb.Helper()
	if found.IsMinor && found.Cases < failingCases && !*strict {
		tb.Logf("%d cases had a minor finding, which fails with -strict: %s\n%s", found.Cases, found.Invariant, found.Example)
		return
	}
	tb.Errorf("%d cases failed: %s\n%s", found.Cases, found.Invariant, found.Example)
}
