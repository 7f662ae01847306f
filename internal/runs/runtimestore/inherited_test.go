package runtimestore

import (
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

func TestReporting_CountsOnlyARetrysOwnUnknownWrites(t *testing.T) {
	store := &Reporting{Store: memory.New(10), To: warning.NewReporter(zap.NewNop())}
	var state journal.State
	record := func(want int64, entries ...journal.Entry) {
		t.Helper()
		for i := range entries {
			state.PrepareWarnings(entries[i:i+1], nil)
			next := journal.Record{RunID: "run_b", Seq: state.Seq + 1, Entry: entries[i]}
			if err := store.Append(t.Context(), "run_b", state.Seq, []journal.Record{next}); err != nil {
				t.Fatal(err)
			}
			if err := state.Apply(next); err != nil {
				t.Fatal(err)
			}
		}
		if got := store.To.Count(warning.WriteUnknown); got != want || len(state.WarningDetails) != 1 {
			t.Errorf("the count is %d, want %d, and the Run has the warnings %v", got, want, state.WarningDetails)
		}
	}
	inherited := []journal.UnknownCall{{RunID: "run_a", CallID: "a", Name: "shop__refund"}}
	record(0, journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}, Retries: "run_a", UnknownCalls: inherited})
	record(1,
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "b", Name: "shop__refund"}}},
		journal.ToolCallStarted{CallID: "b", Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write"},
		journal.ToolCallFinished{CallID: "b", Name: "shop__refund", Outcome: journal.OutcomeUnknown})
}
