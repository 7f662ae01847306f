package agentrun

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestLaterMessage_KeepsTheTypedTextAfterLongPassages(t *testing.T) {
	passages := strings.Repeat("€", 5000)
	for _, entry := range []journal.Entry{
		journal.RunStarted{Input: passages + "not 7", TypedFrom: len(passages), Relayed: true},
		journal.MessageReceived{Input: passages + "not 7", TypedFrom: len(passages), Key: trust.A2AKeyPrefix + "1"},
	} {
		var run runMessages
		run.observe(journal.Record{Entry: entry})
		got := run.messages[0]
		want := approval.LaterMessage{Input: strings.Repeat("€", 341) + "not 7", TypedFrom: 1023, Relayed: true, Truncated: true}
		if got != want {
			t.Errorf("%s gives %+v", entry.Type(), got)
		}
	}
}

func TestFitAcrossRuns_KeepsTheAgentOfACountWhoseToolIsNotHeld(t *testing.T) {
	writes := []model.Write{
		{RunID: "a", Tool: "refund", Outcome: "ok", Times: 2, Via: "helper"},
		{RunID: "b", Tool: "refund", Outcome: "ok", Times: 3, Via: "helper"},
	}
	for held, via := range map[string]string{"helper": "helper", "refund": ""} {
		want := model.Write{Tool: "refund", Outcome: "ok", Times: 5, Via: via}
		if got := fitAcrossRuns(writes, []string{held}); len(got) != 1 || got[0] != want {
			t.Errorf("with %s held, got %+v, want %+v", held, got, want)
		}
	}
}
