package scheduler

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/journal"
)

// Only one node serves at a time, so all Runs execute on the same node as the poison Run that crashes it.
func TestMachine_RunThatCrashesNodesFailsWhileOthersComplete(t *testing.T) {
	const nodes, neighbours = 8, 20
	for seed := range uint64(20) {
		s := newSimulation(t.Fatalf, seed, nodes, 100)
		s.workTime = time.Second
		for range neighbours + 1 {
			s.admit()
		}
		poison := s.runs[s.random.IntN(len(s.runs))]
		poison.poison = true
		crashes := 0
		for _, n := range s.nodes {
			n.preferred = func(string) bool { return true }
			s.send(n, serve{1})
			if s.advance(2 * time.Minute); !n.dead {
				break
			}
			crashes++
		}
		if poison.Status != "failed" || crashes != maxTakeovers+1 {
			t.Errorf("seed %d: the poison run is %s after %d crashes", seed, poison.Status, crashes)
		}
		for _, r := range s.runs {
			if r != poison && r.Status != journal.Status(journal.StateCompleted) {
				t.Errorf("seed %d: %s is %s after %d takeovers", seed, r.RunID, r.Status, r.takeovers)
			}
		}
	}
}

// orphan stores a Run whose owner has died, after the given number of takeovers without progress.
func (s *simulation) orphan(takeovers int) *storedRun {
	r := s.newRun()
	r.takeovers = takeovers
	r.write(journal.Standing{Status: journal.StatusRunning, Owner: "dead"})
	return r
}

// Unrelated crashes have interrupted some Runs before, so they reach their last takeover earlier than the poison Run.
func TestMachine_RunsWithEarlierTakeoversSurviveRunThatCrashesNodes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		serving := rapid.IntRange(1, 3).Draw(t, "serving")
		s := newSimulation(t.Fatalf, rapid.Uint64().Draw(t, "seed"), serving+maxTakeovers, 100)
		s.workTime = time.Second
		for _, takeovers := range rapid.SliceOfN(rapid.IntRange(0, suspectTakeovers), 2, 10).Draw(t, "takeovers") {
			s.orphan(takeovers)
		}
		poison := s.runs[s.random.IntN(len(s.runs))]
		poison.poison = true
		for deadline := s.now.Add(time.Minute); len(s.active()) > 0 && s.now.Before(deadline); s.advance(time.Second) {
			alive := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n.dead })
			for _, n := range alive[:serving] {
				if n.servers == 0 {
					s.send(n, serve{1})
				}
			}
		}
		for _, r := range s.runs {
			want := journal.StateCompleted
			if r == poison {
				want = journal.StateFailed
			}
			if r.Status != journal.Status(want) {
				t.Errorf("%s is %s after %d takeovers, want %s", r.RunID, r.Status, r.takeovers, want)
			}
		}
	})
}

// Waiting Runs are read again every reconcileInterval, so some of these probations end during such a read. The last one
// reaches its time limit.
func TestMachine_OtherRunsRecoverBeforeTheNextSuspect(t *testing.T) {
	for workTime := reconcileInterval; workTime < reconcileInterval+2*time.Second; workTime += simulatedStep {
		testOthersRecoverFirst(t, workTime)
	}
	testOthersRecoverFirst(t, maxRecovery+3*time.Second)
}

func testOthersRecoverFirst(t *testing.T, workTime time.Duration) {
	t.Helper()
	s := newSimulation(t.Fatalf, 0, 1, 100)
	s.workTime = workTime
	for range 5 {
		s.orphan(suspectTakeovers)
	}
	s.advance(simulatedLease)
	s.send(s.nodes[0], serve{1})
	s.advance(time.Second)
	others := []*storedRun{s.orphan(0), s.orphan(1), s.orphan(0)}
	s.advance(s.workTime + time.Second)
	for _, r := range others {
		if r.Owner != s.nodes[0].name {
			t.Errorf("%s belongs to %q after the first suspect has taken %s", r.RunID, r.Owner, workTime)
		}
	}
	s.advance(6 * workTime)
	if err := s.settled(); err != nil {
		t.Error(err)
	}
}

func TestMachine_StalledRecoveryDelaysOthersForALimitedTime(t *testing.T) {
	for _, c := range []struct{ stalled, next int }{{0, suspectTakeovers}, {suspectTakeovers, 0}, {suspectTakeovers, suspectTakeovers}} {
		s := newSimulation(t.Fatalf, 0, 1, 100)
		s.workTime = time.Hour
		s.orphan(c.stalled)
		s.advance(simulatedLease)
		s.send(s.nodes[0], serve{1})
		s.advance(time.Second)
		next := s.orphan(c.next)
		s.advance(maxRecovery - 2*time.Second)
		if next.Owner != "dead" {
			t.Errorf("%+v: the next Run was taken over too early", c)
		}
		s.advance(3 * time.Second)
		if next.Owner == "dead" {
			t.Errorf("%+v: the next Run still waits", c)
		}
	}
}

// The simulation fails the test if a node claims more slots than it has.
func TestMachine_RunsBehindASuspectStayWithinTheSlots(t *testing.T) {
	s := newSimulation(t.Fatalf, 0, 1, 4)
	s.workTime = 4 * time.Second
	s.orphan(suspectTakeovers)
	s.advance(simulatedLease)
	s.send(s.nodes[0], serve{1})
	s.advance(time.Second)
	for range 10 {
		s.orphan(0)
	}
	s.advance(time.Minute)
	if err := s.settled(); err != nil {
		t.Error(err)
	}
}

func TestMachine_ConstantTakeoversDoNotStarveSuspects(t *testing.T) {
	const interval = 5 * time.Second
	s := newSimulation(t.Fatalf, 0, 1, 100)
	s.workTime = 7 * time.Second
	s.orphan(0)
	s.advance(simulatedLease)
	s.send(s.nodes[0], serve{1})
	s.advance(time.Second)
	suspects := []*storedRun{s.orphan(suspectTakeovers), s.orphan(suspectTakeovers)}
	for range 2 * (maxRecovery + 2*interval) / interval {
		s.orphan(0)
		s.advance(interval)
	}
	for _, r := range suspects {
		if r.Status != journal.Status(journal.StateCompleted) {
			t.Errorf("%s is %s", r.RunID, r.Status)
		}
	}
}

// The Run has sub-agents, so the takeover cannot simply finish it.
func TestMachine_CancelledRunDoesNotWaitForASuspect(t *testing.T) {
	s := newSimulation(t.Fatalf, 0, 1, 100)
	s.workTime = time.Hour
	n := s.nodes[0]
	s.orphan(suspectTakeovers)
	s.advance(simulatedLease)
	s.send(n, serve{1})
	s.advance(time.Second)
	r := s.orphan(0)
	r.cancelled = true
	found := s.inspect(n, inspect{id: r.RunID})
	found.ends = false
	n.claim(n.entry(r.Orphan), found)
	s.advance(time.Second)
	if r.Status != journal.Status(journal.StateAborted) {
		t.Errorf("the Run is %s", r.Status)
	}
}

// A deployment kills the first node, and its new node crashes too, while the Runs are still in the same model request.
func TestMachine_RunsRecoverTogetherAfterTwoCrashes(t *testing.T) {
	s := newSimulation(t.Fatalf, 0, 3, 100)
	s.workTime = 20 * time.Second
	for range 20 {
		s.admit()
	}
	for _, n := range s.nodes {
		n.preferred = func(string) bool { return true }
	}
	for _, n := range s.nodes[:2] {
		s.send(n, serve{1})
		s.advance(15 * time.Second)
		n.dead = true
	}
	for _, r := range s.runs {
		if r.takeovers != 1 {
			t.Fatalf("%s had %d takeovers before the second crash", r.RunID, r.takeovers)
		}
	}
	s.send(s.nodes[2], serve{1})
	s.advance(2 * s.workTime)
	if left := len(s.active()); left > 0 {
		t.Errorf("%d Runs have not finished", left)
	}
}
