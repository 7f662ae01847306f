package scale

import (
	"flag"
	"reflect"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

var (
	isFull = flag.Bool("full", false, "simulate ten million keys")
	seed   = flag.Uint64("seed", 1, "the random seed")
)

// The invariants: a seed repeats exactly, a loss moves only the lost node's keys, a grant has at most one
// request in flight, no tool list outlives its TTL, and keys that start together do not refresh together.
func TestSimulation_Invariants(t *testing.T) {
	p := short(*seed)
	result := runPlan(p, 2)
	if again := runPlan(p, 1); !reflect.DeepEqual(result, again) {
		t.Error("the same seed gave a different result")
	}
	for _, violation := range result.load.violations {
		t.Error(violation)
	}
	if result.strays > 0 || result.sampled < p.keys || result.moved[0] != result.held[0] {
		t.Errorf("%d keys moved with their node, and %d others of %d", result.moved, result.strays, result.sampled)
	}
	for name, load := range map[string]series{
		"refreshes": result.load.cluster[refreshes], "listings": result.load.cluster[listings],
	} {
		level := load.between(p.settled(), p.changeAt)
		if peak := level.by(10).peak(); float64(peak) > 2*level.by(10).mean() {
			t.Errorf("of %s there are %d in the worst ten seconds, and %.0f on average", name, peak, level.by(10).mean())
		}
	}
	change := result.load.shared.between(p.changeAt, p.changeAt+10*time.Second)
	if change.sum() < int64(p.shared)*9/10 {
		t.Errorf("a change for %d keys caused these listings per second: %d", p.shared, change)
	}
}

// TestTable prints what README.md shows.
func TestTable(t *testing.T) {
	p := short(*seed)
	if *isFull {
		p = full(*seed)
		defer debug.SetGCPercent(debug.SetGCPercent(400))
	}
	began := time.Now()
	result := runPlan(p, runtime.GOMAXPROCS(0))
	for _, violation := range result.load.violations {
		t.Error(violation)
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	t.Logf("seed %d, %s, %d MB of memory from the system\n\n%s", p.seed, time.Since(began).Round(time.Second), memory.Sys>>20, result.table())
}
