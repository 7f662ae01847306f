package journal_test

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

// A sub-agent's call adopts the wait of its Run, so it can have an answer too. That answer is not the call's result.
func TestSettle_KeepsAnswersOnlyOfToolsThatTheCallerAnswers(t *testing.T) {
	const answer = `{"question":{"content":{"answer":"yes"}},"result":{"content":{"text":"paid"}}}`
	for name, test := range map[string]struct {
		started journal.ToolCallStarted
		want    string
	}{
		"question":                       {journal.ToolCallStarted{Name: "ask_user"}, "yes"},
		"client tool":                    {journal.ToolCallStarted{Name: "client__pay"}, "paid"},
		"server named client":            {journal.ToolCallStarted{Name: "client__pay", Server: "client"}, journal.UnknownResult},
		"sub-agent named ask_user":       {journal.ToolCallStarted{Name: "ask_user", Child: "run_2"}, journal.UnknownResult},
		"sub-agent named as client tool": {journal.ToolCallStarted{Name: "client__pay", Child: "run_2"}, journal.UnknownResult},
	} {
		t.Run(name, func(t *testing.T) {
			call := journal.Call{
				Started:  &test.started,
				Decision: &journal.Resumed{Reason: journal.ReasonInput, Answer: []byte(answer)},
			}
			entries := journal.Settle(&journal.State{Calls: []journal.Call{call}}, journal.RunFinished{})
			if finished, _ := entries[0].(journal.ToolCallFinished); finished.Result != test.want {
				t.Errorf("got %q, want %q", finished.Result, test.want)
			}
		})
	}
}
