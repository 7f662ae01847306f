package agentrun

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/journal"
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
