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
