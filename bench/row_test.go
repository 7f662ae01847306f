package bench_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/bench/internal/page"
)

// times is the unit of a ratio.
const times = "times"

// row is one line of the table.
type row struct {
	measure string
	value   float64
	unit    string
	// target is the limit for regressions.
	target string
	// goal is the highest value that the project aims for, or 0 if it has set none.
	goal float64
	// load is 1 if the value equals its target, and higher if it misses it.
	load float64
	// detail holds the figures behind the value.
	detail string
}

func atMost(measure string, value, bound float64, unit string) row {
	return row{measure: measure, value: value, unit: unit, target: "at most " + quantity(bound, unit), load: value / bound}
}

// guard returns the row of a cost that is no longer tuned, but must stay within 10% of the last release's.
func guard(measure string, cost, released float64) row {
	return atMost(measure, cost/released, 1.1, times)
}

// worstOf combines related measurements in one row. It shows the one that does worst against its target, and lists all
// of them in the details.
func worstOf(measure string, parts ...row) []row {
	worst := slices.MaxFunc(parts, func(a, b row) int { return cmp.Compare(a.load, b.load) })
	details := make([]string, len(parts))
	for i, part := range parts {
		if details[i] = part.measure + ": " + number(part.value); part.target != worst.target {
			details[i] += ", " + part.target
		}
		details[i] += " (" + part.detail + ")"
	}
	worst.measure, worst.detail = measure, strings.Join(details, "<br>")
	return []row{worst}
}

func (r row) with(format string, args ...any) row {
	r.detail = fmt.Sprintf(format, args...)
	return r
}

// aimingAt sets the row's goal. Unlike the limit for regressions, a goal does not depend on what was measured.
func (r row) aimingAt(goal float64) row {
	r.goal = goal
	return r
}

// cells formats the row's values.
func (r row) cells() page.Row {
	cells := page.Row{
		Measurement: r.measure,
		Result:      quantity(r.value, r.unit),
		Limit:       r.target,
		WithinLimit: verdict(r.load <= 1),
		Details:     r.detail,
	}
	if r.goal > 0 {
		cells.Goal = "at most " + quantity(r.goal, r.unit)
		cells.GoalMet = verdict(r.value <= r.goal)
	}
	return cells
}

// String formats the row as Markdown.
func (r row) String() string { return r.cells().String() }

func verdict(isMet bool) string {
	if isMet {
		return "yes"
	}
	return "**no**"
}

func TestRow_ShowsAMissedGoalWithinItsLimit(t *testing.T) {
	for want, got := range map[string]row{
		"| a | 1.44 times | at most 1.0 times | **no** | at most 1.7 times | yes | |": atMost("a", 1.44, 1.7, times).aimingAt(1),
		"| b | 1.0 times | at most 1.0 times | yes | at most 1.7 times | yes | |":     atMost("b", 1, 1.7, times).aimingAt(1),
		"| c | NaN times | none | | at most 1.7 times | **no** | |":                   atMost("c", math.NaN(), 1.7, times),
	} {
		if got.String() != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// quantity formats a value with its unit, which is given in the plural: "2 round trips", "1 round trip" or "1.0 times".
func quantity(value float64, unit string) string {
	text := number(value)
	switch {
	case text != "1" || unit == "s" || unit == "ms":
		return text + " " + unit
	case unit == times:
		return "1.0 times"
	default:
		return "1 " + strings.TrimSuffix(unit, "s")
	}
}

// number formats a value with up to two decimals, or none from 100 up.
func number(value float64) string {
	if math.Abs(value) >= 100 {
		return strconv.FormatFloat(value, 'f', 0, 64)
	}
	return strconv.FormatFloat(math.Round(value*100)/100, 'f', -1, 64)
}
