package targets

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/messages"
)

func newSettling(t *testing.T) *settling {
	budget := membudget.New(1 << 24)
	t.Cleanup(func() { budget.DropCached(membudget.Scope{}) })
	return &settling{cache: doubtCache{Budget: budget}}
}

// countHolds calls a tool once a minute after since until a call holds nothing, and returns the number of earlier calls.
func countHolds(s *settling, tool string, since time.Time) (holds int) {
	for ; holds < 100; holds++ {
		since = since.Add(time.Minute)
		s.onResult(&messages.CallTool{RunId: "run", Tool: tool}, false, since, since)
		if s.UnsettledSince("run").IsZero() {
			break
		}
	}
	return holds
}

func TestSettling_DoubtsAToolAgainIfAChangeMayBeItsOwn(t *testing.T) {
	const ms = time.Millisecond
	// The call is sent at 0 and returns at 100 ms. Another tool's call returns at otherAt, if that is set.
	for name, c := range map[string]struct {
		otherAt, changedAt time.Duration
		want               int
	}{
		"before the call":               {0, -ms, 0},
		"during the call":               {0, 50 * ms, raisedDoubts},
		"just after the result":         {0, 110 * ms, raisedDoubts},
		"after the hold":                {0, 900 * ms, raisedDoubts},
		"long after the result":         {0, 1100 * ms, 0},
		"after a parallel call":         {105 * ms, 110 * ms, raisedDoubts},
		"after the call of a next turn": {500 * ms, 510 * ms, 0},
	} {
		s := newSettling(t)
		if holds := countHolds(s, "enable", time.Now()); holds != firstDoubts {
			t.Fatalf("an unknown tool caused %d holds", holds)
		}
		sent := time.Now().Add(time.Hour)
		returned := sent.Add(100 * ms)
		changed := sent.Add(c.changedAt)
		if changed.Before(returned) {
			s.onChanged(changed)
		}
		s.onResult(&messages.CallTool{Tool: "enable"}, false, sent, returned)
		if c.otherAt != 0 {
			s.onResult(&messages.CallTool{Tool: "other"}, false, sent, sent.Add(c.otherAt))
		}
		if changed.After(returned) {
			s.onChanged(changed)
		}
		if holds := countHolds(s, "enable", changed); holds != c.want {
			t.Errorf("a change %s: %d further holds, want %d", name, holds, c.want)
		}
	}
}

func TestSettling_LimitsRecentResults(t *testing.T) {
	s := newSettling(t)
	now := time.Now()
	for i := range 2 * maxRecentResults {
		s.onResult(&messages.CallTool{RunId: fmt.Sprint(i), Tool: "a"}, true, now, now)
	}
	if len(s.recent) != maxRecentResults || s.UnsettledSince(fmt.Sprint(2*maxRecentResults-1)).IsZero() {
		t.Errorf("%d results are remembered, or the last one is not", len(s.recent))
	}
}
