package hostcall

import "sync"

// Stalled counts, for each Run and host tool, the calls that timed out or were cancelled but whose functions are
// still running. The counts are kept for the whole process rather than in the Run's actor, because a Run gets a new
// actor after each suspension.
type Stalled struct {
	mu    sync.Mutex
	calls map[stalledKey]int
}

type stalledKey struct{ runID, tool string }

// add marks a host tool as stalled in a Run, until the returned function is called.
func (s *Stalled) add(runID, tool string) (release func()) {
	key := stalledKey{runID, tool}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls == nil {
		s.calls = map[stalledKey]int{}
	}
	s.calls[key]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.calls[key]--
		if s.calls[key] == 0 {
			delete(s.calls, key)
		}
	}
}

// Has reports whether a function of the host tool is still running for a call that the Run has abandoned. It returns
// false if s is nil.
func (s *Stalled) Has(runID, tool string) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[stalledKey{runID, tool}] > 0
}
