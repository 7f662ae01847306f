package bench_test

import (
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"
)

var _ = registerGroup("growth", measureGrowth)

// growthRows holds the functions that measure the rows of the group "growth". Each row compares the cost of one operation
// at two sizes.
var growthRows = map[string]func(testing.TB, effort) []row{}

// registerGrowth adds rows to the group "growth", where they are sorted by name. Call it in a variable declaration.
func registerGrowth(name string, measure func(testing.TB, effort) []row) bool {
	growthRows[name] = measure
	return true
}

func measureGrowth(t testing.TB, e effort) (rows []row) {
	for _, name := range slices.Sorted(maps.Keys(growthRows)) {
		rows = append(rows, growthRows[name](t, e)...)
	}
	return rows
}

// ownCPUMS returns the user and system time that this process has used, in milliseconds.
func ownCPUMS(t testing.TB) float64 {
	var usage syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano()+usage.Stime.Nano()).Seconds() * 1000
}
