package simulation

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// trace records the events of one case. It is safe for concurrent use, with or without the world's lock.
type trace struct {
	seed  uint64
	start time.Time

	mu sync.Mutex
	// lines ends with the first serious violation, because later ones usually follow from it. isOver is set from then on.
	lines  []string
	isOver bool
	// violations holds the number of lines up to the first violation of each broken invariant.
	violations map[invariant]int
	counts     map[string]int
	// excused holds the names of the excuses that the case has needed.
	excused map[string]bool
}

func newTrace(seed uint64) *trace {
	return &trace{
		seed:       seed,
		start:      time.Now(),
		violations: map[invariant]int{},
		counts:     map[string]int{},
		excused:    map[string]bool{},
	}
}

func (t *trace) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.Join(t.lines, "\n")
}

func (t *trace) log(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLine(fmt.Sprintf(format, args...))
}

func (t *trace) addLine(text string) {
	if !t.isOver {
		t.lines = append(t.lines, fmt.Sprintf("%.3f %s", time.Since(t.start).Seconds(), text))
	}
}

// violate records a finding. The case continues, so that its goroutines finish. After a minor finding, its checks continue
// too, so that this cannot hide a serious one.
func (t *trace) violate(broken invariant, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, isKnown := t.violations[broken]; isKnown || t.isOver {
		return
	}
	t.addLine(fmt.Sprintf("VIOLATION: %s: %s", broken, fmt.Sprintf(format, args...)))
	t.violations[broken] = len(t.lines)
	t.isOver = !broken.isMinor()
}

// linesUntil returns the lines up to the violation of an invariant. The case must have finished.
func (t *trace) linesUntil(broken invariant) []string { return t.lines[:t.violations[broken]] }

// hasFailed reports whether the case has a serious finding.
func (t *trace) hasFailed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isOver
}

func (t *trace) noteExcuse(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLine("  excused: " + name)
	t.excused[name] = true
}

func (t *trace) count(what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[what]++
}
