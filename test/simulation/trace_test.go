//go:build !quick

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
	// lines ends with the first violation, because later ones usually follow from it. broken is its invariant, or "".
	lines  []string
	broken invariant
	counts map[string]int
	// excused holds the names of the excuses that the case has needed.
	excused map[string]bool
}

func newTrace(seed uint64) *trace {
	return &trace{seed: seed, start: time.Now(), counts: map[string]int{}, excused: map[string]bool{}}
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
	if t.broken == "" {
		t.lines = append(t.lines, fmt.Sprintf("%.3f %s", time.Since(t.start).Seconds(), text))
	}
}

// violate fails the case. The case continues, so that its goroutines finish.
func (t *trace) violate(broken invariant, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.broken == "" {
		t.addLine(fmt.Sprintf("VIOLATION: %s: %s", broken, fmt.Sprintf(format, args...)))
		t.broken = broken
	}
}

func (t *trace) hasFailed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.broken != ""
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
