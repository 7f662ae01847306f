package scheduler

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/journal"
)

// Once faults stop, every Run finishes or is suspended within a bounded time, every handle
// ends once, and nothing leaks. The simulation checks the safety properties throughout.
func TestMachine_FinishesOrSuspendsAllRunsAfterFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newSimulation(t.Fatalf, rapid.Uint64().Draw(t, "seed"), 3, rapid.IntRange(1, 6).Draw(t, "slots"))
		// Without Serve, each process must finish the Runs that it started.
		serving := rapid.Bool().Draw(t, "serving")
		if serving {
			s.send(s.nodes[0], serve{1})
			s.send(s.nodes[1], serve{1})
		}
		s.flaky = true
		s.start(s.nodes[0], false, false)
		for range rapid.IntRange(20, 100).Draw(t, "steps") {
			n, r := s.nodes[s.random.IntN(3)], s.runs[s.random.IntN(len(s.runs))]
			switch action := s.random.IntN(40); {
			case action < 12:
				s.start(n, action < 4, action%2 == 0)
			case action < 17 && serving:
				s.admit()
			case action < 22:
				s.resume(n, r)
			case action == 22: // a hint may be wrong
				kind := []wakeup.Kind{wakeup.Owned, wakeup.Claimable, wakeup.Idle}[s.random.IntN(3)]
				if r.seq > 0 && r.withdrawnBy == nil {
					s.send(n, hinted{wakeup.Hint{RunID: r.RunID, Tenant: fmt.Sprint("tenant", s.random.IntN(3)), Kind: kind}, true})
				}
			case action < 25:
				s.send(n, cancel{r.RunID})
			case action < 28:
				n.fenced = !n.fenced
			case action < 31:
				s.down = true
				s.advance(time.Duration(s.random.Int64N(int64(2 * simulatedLease))))
				s.down = false
				s.advance(renewInterval(simulatedLease) + simulatedStep)
			case action == 31 && serving && n != s.nodes[0]:
				n.dead = true
			case action > 31 && action < 35 && serving:
				s.orphan(s.random.IntN(maxTakeovers))
			default:
				s.advance(time.Second)
			}
			s.advance(time.Duration(s.random.IntN(6)) * simulatedStep)
		}
		s.flaky = false
		for i, n := range s.nodes {
			n.fenced = n.fenced && serving && i > 0 // a node that stays fenced must release its Runs
		}
		for deadline := s.now.Add(maxBackoff + 5*simulatedLease); ; {
			s.advance(5 * time.Second)
			if err := s.settled(); err == nil {
				return
			} else if s.now.After(deadline) {
				t.Fatal(err)
			}
		}
	})
}

func TestMachine_FreeNodeTakesRunsOfFullNode(t *testing.T) {
	s := newSimulation(t.Fatalf, 1, 2, 8)
	full, free := s.nodes[0], s.nodes[1]
	full.maxRuns, free.preferred = 0, func(string) bool { return false }
	for range 40 {
		s.admit()
	}
	s.send(full, serve{1})
	s.send(free, serve{1})
	s.advance(pollInterval)
	if n := len(s.active()); n != 40 {
		t.Errorf("%d runs are left during the head start, want 40", n)
	}
	s.advance(3 * time.Second)
	if err := s.settled(); err != nil {
		t.Error(err)
	}
}

func TestMachine_DelaysTakeoverAfterStoreOutage(t *testing.T) {
	s := newSimulation(t.Fatalf, 1, 3, 4)
	slow, dead := s.nodes[1], s.nodes[2]
	s.send(s.nodes[0], serve{1})
	s.down, dead.dead = true, true
	slow.nextRenewal = s.now.Add(3 * simulatedLease)
	for _, owner := range []*node{slow, dead} {
		s.newRun().write(journal.Standing{Status: journal.StatusRunning, Owner: owner.name})
	}
	s.advance(2 * simulatedLease)
	s.down = false
	s.advance(2 * simulatedLease) // fails if the slow node's Run is taken
	if active := s.active(); len(active) > 0 {
		t.Errorf("runs %v were not continued", active)
	}
}

func TestMachine_DrainRecordsPendingCancellation(t *testing.T) {
	s := newSimulation(t.Fatalf, 1, 1, 4)
	n, cancelled, kept := s.nodes[0], s.newRun(), s.newRun()
	for _, r := range s.runs {
		r.write(journal.Standing{Status: journal.StatusRunning, RetryAt: s.now.Add(time.Hour)})
		s.resume(n, r)
	}
	s.advance(time.Second)
	s.send(n, cancel{cancelled.RunID})
	if s.send(n, drain{}); s.unanswered != 1 {
		t.Error("Drain returned before the cancellation was recorded")
	}
	s.advance(time.Second)
	if s.unanswered != 0 || cancelled.Status != "aborted" || kept.Status != journal.StatusRunning {
		t.Errorf("%d unanswered requests, statuses %s and %s", s.unanswered, cancelled.Status, kept.Status)
	}
}
