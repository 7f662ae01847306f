package scheduler

import (
	"testing"
	"time"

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
