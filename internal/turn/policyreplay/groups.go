package policyreplay

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
)

// A call that both the old and the new rules hold is still decided differently if other groups must approve it.

// stepsOf returns the approvers of each wait that a call needs if rules with the given groups hold it.
func stepsOf(groups [][]string) (steps [][]string) {
	for _, next := range groups {
		if !gate.Satisfies(steps, next) {
			steps = append(steps, next)
		}
	}
	return steps
}

// hasOtherApprovers reports whether a held call would wait for other groups than it did.
func hasOtherApprovers(c *call, example Example) bool {
	// Only a wait records the groups, so those of a call that could not wait are unknown. A series shows that it had none.
	knowsGroups := c.hasWaited || c.approved
	if example.New.Verdict != journal.VerdictAsk || !knowsGroups {
		return false
	}
	old := example.OldApprovers
	now := example.NewApprovers
	if !c.hasStarted && len(old) > 0 { // it was denied or still waits, so it may not have reached its later steps
		now = now[:min(len(now), len(old))]
	}
	return !slices.EqualFunc(old, now, func(a, b []string) bool {
		return gate.Satisfies([][]string{a}, b) && gate.Satisfies([][]string{b}, a)
	})
}

// describeSteps returns a text such as "finance or hr, then cfo".
func describeSteps(steps [][]string) string {
	if len(steps) == 0 {
		return "no group"
	}
	var names []string
	for _, groups := range steps {
		names = append(names, strings.Join(groups, " or "))
	}
	return strings.Join(names, ", then ")
}
