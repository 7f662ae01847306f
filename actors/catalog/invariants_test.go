package catalog

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/effectcheck"
	"github.com/psych-systems/psych-go/messages"
)

// After random events, at most one fetch is in flight, each request has one response or waits for a fetch, and
// no request gets a list that was already stale when it arrived. A request is held for at most SettleTime after its
// Run's result. If it gets a list from before that result any earlier, the server has no stream, its session has closed
// or the request is overdue. Closing the session starts no fetch, and fails no held request while the list is valid.
func TestMachine_InvariantsHoldUnderRandomEvents(t *testing.T) {
	effectcheck.Check(t, func(t *rapid.T, produced *effectcheck.Tally) {
		m, now := newMachine(time.Minute, &versionCounter{}), begin
		m.closed = errList
		requests, answers := 0, map[string]int{}
		changes, begun := 0, 0 // notifications in total, and before the current fetch
		since := map[string]int{}
		seen := map[*messages.Snapshot]int{}
		inFlight, epoch := uint64(0), uint64(0)
		resultAt := map[string]time.Time{}              // by request, if it follows a call and is not overdue
		startedAt := map[*messages.Snapshot]time.Time{} // of each list's fetch
		releaseAt := map[supervise.Asked]time.Time{}
		watching := false // a stream is open, opening or scheduled
		take := func(effects []effect) {
			for _, one := range effects {
				produced.Add(one)
				switch e := one.(type) {
				case fetch:
					if inFlight != 0 {
						t.Fatal("two fetches are in flight")
					}
					inFlight, begun = e.number, changes
				case abandon:
					inFlight = 0
				case releaseAfter:
					releaseAt[e.asked] = now.Add(e.wait)
					if releaseAt[e.asked].After(resultAt[e.asked.ID].Add(toolcall.SettleTime)) {
						t.Fatalf("request %s is held for too long", e.asked.ID)
					}
				case openWatch:
					if watching {
						t.Fatal("two change streams are requested")
					}
					watching = true
				case closeWatch:
					watching = false
				case respondSnapshot:
					answers[e.asked.ID]++
					if seen[e.snapshot] < since[e.asked.ID] {
						t.Fatalf("request %s got a stale list", e.asked.ID)
					}
					result := resultAt[e.asked.ID]
					if startedAt[e.snapshot].Before(result) && now.Sub(result) < toolcall.SettleTime {
						t.Fatalf("request %s got a list from before its call, which may still be announced", e.asked.ID)
					}
				case respondFailure:
					answers[e.asked.ID]++
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			pause := rapid.OneOf(rapid.IntRange(0, 30), rapid.IntRange(0, 3000)).Draw(t, "ms")
			now = now.Add(time.Duration(pause) * time.Millisecond)
			for request, at := range releaseAt {
				if !now.Before(at) {
					delete(releaseAt, request)
					take(m.release(request, now))
				}
			}
			switch rapid.IntRange(0, 12).Draw(t, "step") {
			case 0, 1:
				requests++
				since[fmt.Sprint(requests)] = changes
				take(m.onRequest(asked(requests), rapid.Bool().Draw(t, "fresh"), now))
			case 2:
				if m.state != stateDetached {
					changes++
				}
				for request := range m.held {
					since[request.ID] = changes
				}
				take(m.onChanged(now))
				if len(m.held) > 0 {
					t.Fatal("a request is still held after a notification")
				}
			case 3:
				if number := inFlight; number != 0 {
					inFlight = 0
					snapshot := list(fmt.Sprint(begun))
					seen[snapshot] = begun
					startedAt[snapshot] = m.startedAt
					err := rapid.SampledFrom([]error{nil, nil, errList, errors.New("odd")}).Draw(t, "err")
					take(m.onFetched(number, snapshot, nil, err, now))
				}
			case 4:
				take(m.onDue(now))
				take(m.onSweep(m.fetches, now))
			case 5:
				if watching {
					take(m.onWatchOpened(epoch, now))
				}
			case 6:
				epoch++
				take(m.onSessionOpened(epoch, now))
			case 7:
				for request := range m.held {
					delete(resultAt, request.ID) // a closed session announces nothing
				}
				take(closeSession(t, m, epoch, now))
			case 8:
				overdue := asked(rapid.IntRange(1, requests+1).Draw(t, "which"))
				delete(resultAt, overdue.ID)
				take(m.onOverdue(overdue, errList, now))
			case 9:
				if watching {
					watching = false
					if rapid.Bool().Draw(t, "needs login") {
						m.onWatchNeedsLogin(epoch)
					}
					take(m.onWatchEnded(epoch, rapid.Bool().Draw(t, "again"), now))
				}
			case 10:
				take(m.onSessionReplaced())
				if !watching && m.state != stateDetached {
					t.Fatal("a new session has no change stream")
				}
			case 11, 12:
				requests++
				request := asked(requests)
				result := now.Add(-time.Duration(rapid.IntRange(0, 60).Draw(t, "result's age")) * time.Millisecond)
				since[request.ID] = changes
				if watching {
					resultAt[request.ID] = result
				}
				take(m.onRequestAfterCall(request, rapid.Bool().Draw(t, "fresh"), result, now))
			}
			if m.inFlight() != (inFlight != 0) {
				t.Fatalf("the catalog is %s, and fetch %d is in flight", m.state, inFlight)
			}
		}
		for i := 1; i <= requests; i++ {
			waits := m.waits(asked(i))
			_, isScheduled := releaseAt[asked(i)]
			if m.held[asked(i)] && !isScheduled {
				t.Fatalf("request %d is held without a timer", i)
			}
			if waits && !m.held[asked(i)] && inFlight == 0 {
				t.Fatalf("request %d waits without a fetch", i)
			}
			if want := map[bool]int{true: 0, false: 1}[waits]; answers[fmt.Sprint(i)] != want {
				t.Fatalf("request %d has %d responses; waiting: %v", i, answers[fmt.Sprint(i)], waits)
			}
		}
	})
}

// closeSession closes the machine's session, and checks what that does to the held requests.
func closeSession(t *rapid.T, m *machine, epoch uint64, now time.Time) []effect {
	held := maps.Clone(m.held)
	isValid := (m.state == stateFresh || m.state == stateRefreshing) && now.Before(m.expires)
	effects := m.onSessionClosed(epoch, errList, now)
	for _, produced := range effects {
		switch e := produced.(type) {
		case fetch:
			t.Fatal("a fetch starts in a closed session")
		case respondSnapshot:
			if !isValid {
				t.Fatalf("request %s got an invalid list", e.asked.ID)
			}
		case respondFailure:
			if isValid && held[e.asked] {
				t.Fatalf("request %s has failed only because it was held", e.asked.ID)
			}
		}
	}
	return effects
}
