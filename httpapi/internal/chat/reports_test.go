package chat

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestTranslator_SendsOnlyAFinalTextThatNoResponseHad(t *testing.T) {
	delegation := journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "helper"}}}
	for want, response := range map[string]journal.ModelCallFinished{"helper Report.": delegation, "Report.": {Turn: 1, Text: "Report."}} {
		log := &textLog{}
		translator := newTranslator(testRun, Known{}, log)
		for _, entry := range []journal.Entry{journal.TurnStarted{Turn: 1}, response, journal.RunFinished{State: journal.StateFailed, Text: "Report."}} {
			translator.applyRecord(journal.Record{Entry: entry})
		}
		if got := strings.Join(log.steps, " "); got != want || translator.end.Answers != "Report." {
			t.Errorf("the client got %q and the answer %q, want %q", got, translator.end.Answers, want)
		}
	}
}
