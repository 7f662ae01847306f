package runstore_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

type entries = []journal.Entry

func apply(t *testing.T, state *journal.State, log ...journal.Entry) {
	t.Helper()
	for _, entry := range log {
		if err := state.Apply(journal.Record{RunID: "run_1", Seq: state.Seq + 1, Entry: entry}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRetryHistory_EndsAtLastGoodTurn(t *testing.T) {
	calls := []journal.RequestedCall{{CallID: "a", Name: "pay"}}
	request := journal.ModelCallFinished{Turn: 1, Text: "paying", ToolCalls: calls}
	started := journal.ToolCallStarted{CallID: "a", Name: "pay"}
	paid := journal.ToolCallFinished{CallID: "a", Outcome: journal.OutcomeOK, Result: "paid"}
	for name, test := range map[string]struct {
		log  entries
		want string
	}{
		"no response":     {nil, "go"},
		"finished call":   {entries{request, started, paid}, "go|paying|paid"},
		"unknown call":    {entries{request, started}, "go|paying|" + journal.UnknownResult},
		"truncated calls": {entries{journal.ModelCallFinished{Turn: 1, ToolCalls: calls, Cut: "length"}}, "go"},
		"truncated text": {entries{
			request, started, paid, journal.TurnStarted{Turn: 2}, journal.ModelCallFinished{Turn: 2, Text: "I ha", Cut: "length"},
		}, "go|paying|paid"},
		"rejected output": {entries{
			journal.ModelCallFinished{Turn: 1, Text: "{"}, journal.OutputRejected{Turn: 1, Feedback: "not JSON"},
		}, "go|{|not JSON"},
		"interrupted program": {entries{
			request, started, journal.ToolCallStarted{CallID: "a/1", ParentCallID: "a", Name: "refund", Arguments: []byte(`{"order":7}`)},
			journal.ToolCallFinished{CallID: "a/1", ParentCallID: "a", Outcome: journal.OutcomeOK},
		}, "go|paying|" + journal.UnknownResult},
	} {
		t.Run(name, func(t *testing.T) {
			state := &journal.State{}
			apply(t, state, journal.RunStarted{Input: "go"}, journal.TurnStarted{Turn: 1})
			apply(t, state, test.log...)
			apply(t, state, journal.Settle(state, journal.RunFinished{State: journal.StateFailed})...)
			history, err := runstore.RetryHistory(state)
			var texts []string
			for _, message := range history {
				texts = append(texts, message.Text)
			}
			if got := strings.Join(texts, "|"); err != nil || got != test.want {
				t.Errorf("got %q, %v; want %q", got, err, test.want)
			}
		})
	}
}

func TestRetryHistory_RejectsRunsThatCannotBeRetried(t *testing.T) {
	for want, log := range map[string]entries{
		"has not finished": {journal.RunStarted{}},
		"completed":        {journal.RunStarted{}, journal.RunFinished{State: journal.StateCompleted}},
		"from a client":    {journal.RunStarted{Client: "inspector"}, journal.RunFinished{State: journal.StateFailed}},
	} {
		state := &journal.State{}
		apply(t, state, log...)
		if _, err := runstore.RetryHistory(state); failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
