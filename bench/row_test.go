package bench_test

import (
	"fmt"
	"math"
	"strconv"
)

// times is the unit of a ratio.
const times = "times"

// row is one line of the table.
type row struct {
	measure string
	value   float64
	unit    string
	target  string
	met     bool
	// detail holds the figures behind the value.
	detail string
}

func atMost(measure string, value, bound float64, unit string) row {
	return row{
		measure: measure, value: value, unit: unit, target: "at most " + number(bound) + " " + unit,
		met: value <= bound,
	}
}

func atLeast(measure string, value, bound float64, unit string) row {
	return row{
		measure: measure, value: value, unit: unit, target: "at least " + number(bound) + " " + unit,
		met: value >= bound,
	}
}

func (r row) with(format string, args ...any) row {
	r.detail = fmt.Sprintf(format, args...)
	return r
}

// String formats the row as Markdown.
func (r row) String() string {
	verdict := "yes"
	if !r.met {
		verdict = "**no**"
	}
	return fmt.Sprintf("| %s | %s %s | %s | %s | %s |", r.measure, number(r.value), r.unit, r.target, verdict, r.detail)
}

// number formats a value with up to two decimals, or none from 100 up.
func number(value float64) string {
	if math.Abs(value) >= 100 {
		return strconv.FormatFloat(value, 'f', 0, 64)
	}
	return strconv.FormatFloat(math.Round(value*100)/100, 'f', -1, 64)
}
