package runstore_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
)

// Perhaps no process can execute the Run's Spec, so the cancellation must not leave the answer for an actor to record.
func TestCancel_FinishesAnAnsweredRunWithoutAnActor(t *testing.T) {
	start := time.Now()
	store := memory.New(0)
	answer := []byte(`{"question":{"action":"accept","content":{"answer":"Paris"}}}`)
	records := runstore.Numbered("run_1", 0, start,
		journal.RunStarted{Input: "go"},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "ask_user"}}},
		journal.ToolCallStarted{CallID: "c", Name: "ask_user"},
		journal.Suspended{Reason: journal.ReasonInput, CallID: "c", Name: "ask_user", ExpiresAt: start.Add(time.Hour)},
		journal.Resumed{Reason: journal.ReasonInput, CallID: "c", Approved: true, Answer: answer})
	if err := store.Append(t.Context(), "run_1", 0, records); err != nil {
		t.Fatal(err)
	}

	if err := runstore.Cancel(t.Context(), store, "run_1", "ann"); err != nil {
		t.Fatal(err)
	}
	ending, err := store.Read(t.Context(), "run_1", int64(len(records)))
	if err != nil || len(ending) != 3 {
		t.Fatalf("the run has ended with %+v (%v)", ending, err)
	}
	if call, _ := ending[1].Entry.(journal.ToolCallFinished); call.Outcome != journal.OutcomeOK || call.Result != "Paris" {
		t.Errorf("the answered call has ended with %+v", call)
	}
	if end, _ := ending[2].Entry.(journal.RunFinished); end.State != journal.StateAborted {
		t.Errorf("the run has ended with %+v", end)
	}
}
