package bench_test

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/bench/internal/page"
)

var measuring = flag.Bool("table", false, "measure in full and update README.md and docs/internals/performance.md")

// groups holds the function that measures each group of rows.
var groups = map[string]func(testing.TB, effort) []row{}

// registerGroup adds a group of rows to the table. Call it in a variable declaration.
func registerGroup(name string, measure func(testing.TB, effort) []row) bool {
	groups[name] = measure
	return true
}

// TestTable runs every measurement on small inputs, or in full with -table. It asserts
// responses and counts, never timings.
func TestTable(t *testing.T) {
	e := short
	if *measuring {
		e = full
	}
	var table strings.Builder
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		t.Run(name, func(t *testing.T) {
			var rows []page.Row
			for _, one := range groups[name](t, e) {
				t.Log(one)
				rows = append(rows, one.cells())
			}
			if !*measuring || t.Failed() {
				return
			}
			for _, one := range rows {
				table.WriteString("| " + name + " " + one.String() + "\n")
			}
			if err := page.Update("../docs/internals/performance.md", "README.md", name, rows); err != nil {
				t.Fatal(err)
			}
		})
	}
	if *measuring {
		fmt.Print(table.String())
	}
}
