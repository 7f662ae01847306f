package journal_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func stateAfter(t *testing.T, entries ...journal.Entry) *journal.State {
	t.Helper()
	state := &journal.State{}
	for i, entry := range entries {
		if err := state.Apply(journal.Record{RunID: "run", Seq: int64(i + 1), Entry: entry}); err != nil {
			t.Fatal(err)
		}
	}
	return state
}

func TestState_DerivesTheWarningsOfAnEarlierRelease(t *testing.T) {
	state := stateAfter(t,
		journal.RunStarted{},
		journal.TurnStarted{Turn: 1, Servers: []journal.OfferedServer{{Name: "crm", Reachable: true}, {Name: "mail"}}},
		journal.ModelCallFinished{
			Turn:         1,
			ToolCalls:    []journal.RequestedCall{{CallID: "a", Name: "pay"}, {CallID: "b", Name: "find"}},
			Warnings:     []string{"old"},
			OmittedTools: []model.OmittedTool{{Name: "big"}},
		},
		journal.ToolCallStarted{CallID: "a", Name: "pay", Class: "write"},
		journal.ToolCallStarted{CallID: "b", Name: "find", Class: "read-only"},
		journal.ToolCallFinished{CallID: "a", Name: "pay", Outcome: journal.OutcomeUnknown, Warnings: []string{"old"}},
		journal.ToolCallFinished{CallID: "b", Name: "find", Outcome: journal.OutcomeUnknown},
	)
	var got []string
	for _, one := range state.WarningDetails {
		got = append(got, string(one.Code)+" "+one.Subject)
	}
	if want := []string{"server_unavailable mail", "other old", "tool_omitted big", "write_unknown pay"}; !slices.Equal(got, want) || len(state.Warnings) != len(want) {
		t.Errorf("got %q with the texts %q, want %q", got, state.Warnings, want)
	}
	if want := []journal.UnknownCall{{RunID: "run", CallID: "a", Name: "pay"}}; !slices.Equal(state.UnknownCalls, want) {
		t.Errorf("the unknown calls are %+v", state.UnknownCalls)
	}
}

func TestState_ListsTheUnknownWritesOfAProgramButNotTheProgram(t *testing.T) {
	state := stateAfter(t,
		journal.RunStarted{},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "run_code"}}},
		journal.ToolCallStarted{CallID: "a", Name: "run_code"},
		journal.ToolCallStarted{CallID: "a/1", ParentCallID: "a", Name: "pay", Class: "write"},
		journal.ToolCallFinished{CallID: "a/1", ParentCallID: "a", Name: "pay", Outcome: journal.OutcomeUnknown},
		journal.ToolCallFinished{CallID: "a", Name: "run_code", Outcome: journal.OutcomeUnknown},
	)
	if want := []journal.UnknownCall{{RunID: "run", CallID: "a/1", Name: "pay"}}; !slices.Equal(state.UnknownCalls, want) || len(state.Warnings) != 1 {
		t.Errorf("the unknown calls are %+v, and the warnings %q", state.UnknownCalls, state.Warnings)
	}
}

func TestSettle_RecordsEachUnknownToolOnceAndKeepsTheLimits(t *testing.T) {
	response := journal.ModelCallFinished{Turn: 1}
	var starts []journal.Entry
	for i := range 250 {
		id := fmt.Sprint(i)
		response.Warnings = append(response.Warnings, id)
		response.ToolCalls = append(response.ToolCalls, journal.RequestedCall{CallID: id, Name: "pay"})
		starts = append(starts, journal.ToolCallStarted{CallID: id, Name: "pay", Class: "write"})
	}
	entries := append([]journal.Entry{journal.RunStarted{}, journal.TurnStarted{Turn: 1}, response}, starts...)
	ending := journal.Settle(stateAfter(t, entries...), journal.RunFinished{State: journal.StateAborted})
	var recorded []model.Warning
	for _, entry := range ending {
		recorded = append(recorded, journal.WarningsOf(entry)...)
	}
	state := stateAfter(t, append(entries, ending...)...)
	codes := warning.Codes(state.WarningDetails)
	if len(recorded) != 1 || len(state.WarningDetails) != 201 || !slices.Contains(codes, "write_unknown") || len(state.UnknownCalls) != 100 {
		t.Errorf("recorded %v; the Run has %d warnings with the codes %q, and %d unknown calls", recorded, len(state.WarningDetails), codes, len(state.UnknownCalls))
	}
}
