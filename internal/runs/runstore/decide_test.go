package runstore_test

import (
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/narrow"
)

// A client has returned the result of one of two payments in time. A Run records only one warning about a tool's unknown
// writes, so that warning must belong to the other payment.
func TestDecide_LateDecisionKeepsAClientsResult(t *testing.T) {
	const name = journal.ClientToolPrefix + "pay"
	start := time.Now().Add(-time.Hour)
	wait := func(callID string) journal.Suspended {
		return journal.Suspended{
			Reason:    journal.ReasonInput,
			CallID:    callID,
			Name:      name,
			Class:     string(narrow.Write),
			ExpiresAt: start.Add(time.Minute),
		}
	}
	answer := []byte(`{"result":{"action":"accept","content":{"text":"paid"}}}`)
	store := memory.New(0)
	records := runstore.Numbered("run_1", 0, start,
		journal.RunStarted{Input: "go", ClientTools: []journal.ClientTool{{Name: "pay"}}},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "early", Name: name}, {CallID: "late", Name: name}}},
		journal.ToolCallStarted{CallID: "early", Name: name, Class: string(narrow.Write)},
		journal.ToolCallStarted{CallID: "late", Name: name, Class: string(narrow.Write)},
		wait("early"),
		wait("late"),
		journal.Resumed{Reason: journal.ReasonInput, CallID: "early", Approved: true, Answer: answer})
	if err := store.Append(t.Context(), "run_1", 0, records); err != nil {
		t.Fatal(err)
	}

	decision := approval.Decision{Reason: journal.ReasonInput, CallID: "late", By: "ann", Approved: true, Answer: answer}
	err := runstore.Decide(t.Context(), store, "run_1", decision, runstore.DecisionChecks{})
	if _, isLate := errors.AsType[*approval.Expired](err); !isLate {
		t.Fatalf("got %v, want an expired wait", err)
	}
	ending, err := store.Read(t.Context(), "run_1", int64(len(records)))
	if err != nil || len(ending) != 3 {
		t.Fatalf("the run has ended with %+v (%v)", ending, err)
	}
	if early, _ := ending[0].Entry.(journal.ToolCallFinished); early.Result != "paid" || len(early.Warnings) != 0 {
		t.Errorf("the answered call has ended with %+v", early)
	}
	if late, _ := ending[1].Entry.(journal.ToolCallFinished); late.Outcome != journal.OutcomeUnknown || len(late.Warnings) != 1 {
		t.Errorf("the unanswered call has ended with %+v", late)
	}
}
