package catalog

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

// fetchTimes requests an empty list every second for the given time, and returns the seconds at which it was fetched.
func fetchTimes(m *machine, start time.Time, seconds int) (times []int) {
	for second := range seconds {
		now := start.Add(time.Duration(second) * time.Second)
		m.onRequest(asked(second), false, now)
		if m.inFlight() {
			times = append(times, second)
			m.onFetched(m.fetches, list(toolcall.EmptyListEtag), nil, nil, now)
		}
	}
	return times
}

func TestMachine_FetchesEmptyListAtGrowingIntervals(t *testing.T) {
	m := newMachine(time.Minute, &versionCounter{})
	want := []int{0, 1, 2, 4, 8, 16, 32, 64, 124, 184}
	for epoch := range uint64(2) { // a new session may belong to a server that has restarted
		start := begin.Add(time.Duration(epoch) * time.Hour)
		m.onSessionOpened(epoch+1, start)
		if got := fetchTimes(m, start, 200); !slices.Equal(got, want) {
			t.Errorf("session %d fetched at %v", epoch+1, got)
		}
	}
}

func TestMachine_LeavesUnusedEmptyListAlone(t *testing.T) {
	m := newMachine(time.Minute, &versionCounter{})
	m.onSessionOpened(1, begin)
	m.onFetched(1, list(toolcall.EmptyListEtag), new(time.Hour), nil, begin)
	if ttl := m.snapshotTTL(); ttl != time.Second {
		t.Errorf("the TTL is %s", ttl)
	}
	if got := describe(m.onSweep(1, begin.Add(time.Second))); got != nil {
		t.Errorf("the sweep caused %q", got)
	}
}
