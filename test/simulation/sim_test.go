package simulation

import (
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/findings"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var (
	caseCount  = flag.Int("cases", 100, "the number of simulated cases; a single case prints its trace")
	onlyFaults = flag.String("only", "", "the names of the faults that every case has, separated by commas, instead of a random subset")
)

// simulation is one of the package's two simulations, which share the issuer, the servers and the network.
type simulation struct {
	// target is the simulation's name in the Makefile.
	target string
	// faults lists every fault, and routine those that are part of normal operation.
	faults, routine []fault
	play            func(*world)
}

func TestSimulation(t *testing.T) {
	simulation{target: "simulate-pool", faults: allFaults, routine: routineFaults, play: (*world).play}.run(t)
}

func (sim simulation) run(t *testing.T) {
	testenv.Heavy(t, "depends on the order of goroutines")
	first := testenv.Seed(t)
	total := &summary{counts: map[string]int{}, excused: map[string]int{}, failed: map[invariant][]*trace{}}
	defer total.report(t, sim.target)
	t.Run("cases", func(t *testing.T) {
		workers := runtime.GOMAXPROCS(0)
		for worker := range workers {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				for i := worker; i < *caseCount; i += workers {
					total.add(sim.simulate(t, first+uint64(i)))
				}
			})
		}
	})
}

// simulate plays one case.
func (sim simulation) simulate(t *testing.T, seed uint64) (played *trace) {
	// The bubble panics if a goroutine remains at its end, and no summary follows.
	defer onPanic(func(any) { t.Log(played) })
	harness.Virtual(t, func(t testing.TB) {
		w := newWorld(t, seed, sim)
		played = w.trace
		sim.play(w)
	})
	if *caseCount == 1 && len(played.violations) == 0 {
		t.Log(played)
	}
	return played
}

// summary collects the results of concurrent cases.
type summary struct {
	mu    sync.Mutex
	cases int
	// counts holds the totals of the cases' counters, and excused the number of cases that have needed each excuse.
	counts, excused map[string]int
	// failed holds the cases that have broken each invariant.
	failed map[invariant][]*trace
}

func (s *summary) add(played *trace) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cases++
	for name, count := range played.counts {
		s.counts[name] += count
	}
	for name := range played.excused {
		s.excused[name]++
	}
	for broken := range played.violations {
		s.failed[broken] = append(s.failed[broken], played)
	}
}

// report prints the totals, each violation, and the shortest trace of each broken invariant.
func (s *summary) report(t *testing.T, target string) {
	t.Logf("%d cases", s.cases)
	for _, name := range slices.Sorted(maps.Keys(s.counts)) {
		t.Logf("%d %s", s.counts[name], name)
	}
	for _, name := range slices.Sorted(maps.Keys(s.excused)) {
		t.Logf("%d cases needed the excuse %q", s.excused[name], name)
	}
	for _, broken := range slices.Sorted(maps.Keys(s.failed)) {
		for _, failed := range s.failed[broken] {
			lines := failed.linesUntil(broken)
			t.Logf("seed %d: %s", failed.seed, lines[len(lines)-1])
		}
		shortest := slices.MinFunc(s.failed[broken], func(a, b *trace) int { return a.violations[broken] - b.violations[broken] })
		text := strings.Join(shortest.linesUntil(broken), "\n")
		findings.Report(t, findings.Finding{
			Invariant: string(broken),
			IsMinor:   broken.isMinor(),
			Cases:     len(s.failed[broken]),
			Example:   fmt.Sprintf("%s\nmake %s CASES=1 SEED=%d", text, target, shortest.seed),
		})
	}
}

func TestTrace_MinorFindingDoesNotHideSeriousOne(t *testing.T) {
	played := newTrace(1)
	played.violate(outcomeUnknown, "first")
	played.violate(outcomeUnknown, "repeated")
	if played.hasFailed() {
		t.Error("a minor finding has ended the case")
	}
	played.violate(executedTooOften, "serious")
	played.violate(executionHidden, "a consequence")
	want := map[invariant]int{outcomeUnknown: 1, executedTooOften: 2}
	if !played.hasFailed() || !maps.Equal(played.violations, want) {
		t.Errorf("the violations are %v, want %v", played.violations, want)
	}
}
