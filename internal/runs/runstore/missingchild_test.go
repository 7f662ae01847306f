package runstore_test

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
)

// A parent has recorded the ID of a child that is not in the store. If the parent has crashed and then waited for something
// else, the child has yet to be created. If it has waited for its calls, the child was deleted and must not run again.
func TestPoll_TellsAnUncreatedChildFromADeletedOne(t *testing.T) {
	for dependency, wantMissing := range map[journal.Dependency]bool{
		journal.DependencyMCPServer: true,
		journal.DependencyLease:     true,
		journal.DependencyAgent:     false,
		journal.DependencyTask:      false,
	} {
		t.Run(string(dependency), func(t *testing.T) {
			parent, err := journal.Fold(slices.Values(runstore.Numbered("run_1", 0, time.Now(),
				journal.RunStarted{Input: "go"},
				journal.TurnStarted{Turn: 1},
				journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "helper"}}},
				journal.ToolCallStarted{CallID: "c", Name: "helper", Child: "run_1-1"},
				journal.RunContinued{Owner: "next"},
				journal.RetryScheduled{Dependency: dependency, Attempt: 1, RetryAt: time.Now()},
				journal.RunContinued{Owner: "next"})))
			if err != nil {
				t.Fatal(err)
			}
			report, err := runstore.Delegations(parent)[0].Poll(t.Context(), memory.New(0))
			hasOutcome := report.Outcome != nil
			if err != nil || report.Missing != wantMissing || hasOutcome == wantMissing {
				t.Errorf("got %+v (%v), want Missing to be %v", report, err, wantMissing)
			}
		})
	}
}
