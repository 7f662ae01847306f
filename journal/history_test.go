package journal_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Twenty Runs that each continue the previous one store each message once.
func TestEncoder_StoresSharedHistoryOnce(t *testing.T) {
	const length, runs = 100_000, 20
	var encoder journal.Encoder
	var history []model.Message
	kept := map[string]int{}
	for i := range runs {
		history = append(history, model.Message{Role: model.RoleTool, Text: strings.Repeat(string(rune('a'+i)), length)})
		stored, err := encoder.Encode(journal.Record{RunID: "run", Seq: 1, Entry: journal.RunStarted{History: history}})
		if err != nil {
			t.Fatal(err)
		}
		for _, document := range stored.Documents {
			kept[document.Digest] = len(document.Body)
		}
	}
	total := 0
	for _, size := range kept {
		total += size
	}
	if total > runs*length*12/10 { // each text and its excerpt
		t.Errorf("%d bytes are kept of %d", total, runs*length)
	}
}
