package scheduler

import (
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/narrow"
)

// answeredRun returns the entries of a Run whose client has executed a write and returned its result. The Run's actor has
// not recorded the call's outcome.
func answeredRun(start time.Time) []journal.Entry {
	const name = journal.ClientToolPrefix + "pay"
	return []journal.Entry{
		journal.RunStarted{Input: "go", ClientTools: []journal.ClientTool{{Name: "pay", Claimable: true}}},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: name}}},
		journal.ToolCallStarted{CallID: "c", Name: name, Class: string(narrow.Write)},
		journal.Suspended{
			Reason:    journal.ReasonInput,
			CallID:    "c",
			Name:      name,
			Class:     string(narrow.Write),
			ExpiresAt: start.Add(24 * time.Hour),
		},
		journal.CallClaimed{CallID: "c", Claimant: "worker", ExpiresAt: start.Add(time.Minute)},
		journal.Resumed{
			Reason:   journal.ReasonInput,
			CallID:   "c",
			Approved: true,
			Claimant: "worker",
			Answer:   []byte(`{"result":{"action":"accept","content":{"text":"paid"}}}`),
		},
	}
}

func TestUpdate_EveryEndingKeepsARecordedAnswer(t *testing.T) {
	claimed := journal.RunContinued{Owner: "dead"}
	takeOver := inspect{takeover: takeover{from: "dead", deadline: time.Minute}}
	exhausted := []journal.Entry{claimed}
	for attempt := range maxTakeovers {
		exhausted = append(exhausted, journal.TakeoverStarted{Owner: "dead", Attempt: attempt + 1})
	}
	for name, test := range map[string]struct {
		later   []journal.Entry
		inspect inspect
		want    journal.RunState
	}{
		"deadline after the owner's death":     {[]journal.Entry{claimed}, takeOver, journal.StateFailed},
		"cancellation after the owner's death": {[]journal.Entry{claimed, journal.CancelRequested{}}, takeOver, journal.StateAborted},
		"too many takeovers":                   {exhausted, takeOver, journal.StateFailed},
		"cancellation":                         {nil, inspect{cancel: true}, journal.StateAborted},
		"Spec that cannot be executed":         {nil, inspect{fail: errors.New("no such model")}, journal.StateFailed},
	} {
		t.Run(name, func(t *testing.T) {
			store := memory.New(0)
			start := time.Now().Add(-time.Hour)
			records := runstore.Numbered("run_1", 0, start, append(answeredRun(start), test.later...)...)
			if err := store.Append(t.Context(), "run_1", 0, records); err != nil {
				t.Fatal(err)
			}
			test.inspect.id = "run_1"
			s := &Scheduler{deps: Deps{Store: store, Owner: "me"}}
			if _, _, err := s.update(t.Context(), test.inspect); err != nil {
				t.Fatal(err)
			}
			ending, err := store.Read(t.Context(), "run_1", int64(len(records)))
			if err != nil || len(ending) < 2 {
				t.Fatalf("the Run has ended with %+v (%v)", ending, err)
			}
			call, _ := ending[len(ending)-2].Entry.(journal.ToolCallFinished)
			if call.Outcome != journal.OutcomeOK || call.Result != "paid" || len(call.Warnings) != 0 {
				t.Errorf("the call has ended with %+v", call)
			}
			if end, _ := ending[len(ending)-1].Entry.(journal.RunFinished); end.State != test.want {
				t.Errorf("the Run has ended with %+v, want %s", end, test.want)
			}
		})
	}
}
