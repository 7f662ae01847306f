package scale

import (
	"math/rand/v2"
	"time"
)

// timeline is a virtual clock with a queue of scheduled events.
type timeline struct {
	now     time.Duration
	random  *rand.Rand
	pending []event // a heap
	count   uint64
}

// event is a scheduled call. Events at the same time run in the order in which they were scheduled.
type event struct {
	at     time.Duration
	number uint64
	do     func()
}

func (e event) before(other event) bool {
	return e.at < other.at || e.at == other.at && e.number < other.number
}

// epoch is the start time of every simulation.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func (t *timeline) Now() time.Time { return epoch.Add(t.now) }

func (t *timeline) Draw(below int64) int64 { return t.random.Int64N(below) }

func (t *timeline) After(wait time.Duration, then func()) {
	t.count++
	added := event{t.now + max(wait, 0), t.count, then}
	at := len(t.pending)
	t.pending = append(t.pending, added)
	for at > 0 {
		parent := (at - 1) / 2
		if !added.before(t.pending[parent]) {
			break
		}
		t.pending[at] = t.pending[parent]
		at = parent
	}
	t.pending[at] = added
}

// reset rewinds the clock and discards all events.
func (t *timeline) reset() {
	clear(t.pending)
	t.now, t.pending = 0, t.pending[:0]
}

// runUntil runs all events scheduled before end.
func (t *timeline) runUntil(end time.Duration) {
	for len(t.pending) > 0 && t.pending[0].at < end {
		next := t.take()
		t.now = next.at
		next.do()
	}
	t.now = end
}

func (t *timeline) take() event {
	first, last := t.pending[0], t.pending[len(t.pending)-1]
	t.pending[len(t.pending)-1] = event{}
	t.pending = t.pending[:len(t.pending)-1]
	at := 0
	for below := 1; below < len(t.pending); below = 2*at + 1 {
		if below+1 < len(t.pending) && t.pending[below+1].before(t.pending[below]) {
			below++
		}
		if !t.pending[below].before(last) {
			break
		}
		t.pending[at] = t.pending[below]
		at = below
	}
	if len(t.pending) > 0 {
		t.pending[at] = last
	}
	return first
}
