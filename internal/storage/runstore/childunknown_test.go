package runstore_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

// An approval has cleared an outcome that was recorded by a node whose clock is ahead of the child's.
func TestPoll_KeepsAnUnknownOutcomeAfterAClearedOne(t *testing.T) {
	now := time.Now().UTC()
	cleared := []journal.UnknownWrite{{Name: "shop__refund", At: now.Add(time.Minute), Cleared: true}}
	store := memory.New(10)
	err := store.Append(t.Context(), "run_a-1", 0, runstore.Numbered("run_a-1", 0, now,
		journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}, Unknown: cleared},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "shop__refund", Arguments: "{}"}}},
		journal.ToolCallStarted{CallID: "a", Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write"},
		journal.ToolCallFinished{CallID: "a", Name: "shop__refund", Outcome: journal.OutcomeUnknown},
		runstore.Cancelled))
	if err != nil {
		t.Fatal(err)
	}
	for _, likelyRests := range []bool{false, true} {
		call := journal.Call{Started: &journal.ToolCallStarted{Name: "helper", Child: "run_a-1"}}
		report, err := runstore.Delegation{ParentID: "run_a", Call: call, Unknown: cleared, LikelyRests: likelyRests}.Poll(t.Context(), store)
		if err != nil {
			t.Fatal(err)
		}
		merged := journal.MergeUnknown(cleared, report.Outcome[0].(journal.ChildFinished).Unknown...)
		if merged[0].Cleared {
			t.Errorf("with LikelyRests %t, the parent has %+v", likelyRests, merged)
		}
	}
}
