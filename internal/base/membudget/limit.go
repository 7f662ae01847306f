package membudget

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// unlimitedBudget is the default budget of a process without a memory limit.
const unlimitedBudget = 1 << 30

// DefaultBudget returns a quarter of the Go runtime's memory limit, or else of the cgroup's. The rest
// is for the garbage collector, connections, tool lists and the items that may exceed the budget.
func DefaultBudget() int64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		return limit / 4
	}
	if limit := cgroupLimit(); limit > 0 {
		return limit / 4
	}
	return unlimitedBudget
}

// LimitGoRuntime makes the garbage collector keep the process within its cgroup's limit, unless
// GOMEMLIMIT is set. It leaves a fifth for SQLite, which allocates outside the Go heap. Only a
// program's main package should call it.
func LimitGoRuntime() {
	if limit := cgroupLimit(); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit / 5 * 4)
	}
}

// cgroupLimit returns 0 if there is no limit.
func cgroupLimit() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil || limit > math.MaxInt64 {
		return 0
	}
	return int64(limit)
}
