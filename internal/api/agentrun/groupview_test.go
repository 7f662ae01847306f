package agentrun

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestWaitForMember_OmitsTheRestOfTheConversation(t *testing.T) {
	const private = "PRIVATE"
	labels := []journal.Label{{Name: "untrusted", RunID: private, CallID: private, Tool: private, File: private}}
	lost := journal.UnknownWrite{Name: "pay__send"}.WithEarlierCalls([]journal.EarlierCall{
		{RunID: private, CallID: private + "1", Arguments: private},
		{RunID: private, CallID: private + "2", Arguments: private, Cleared: true},
	})
	shown := waitForMember(journal.Suspended{
		Because:      "the rule payroll, after " + private,
		Reasons:      []journal.HoldReason{{Kind: journal.HoldRule, Rule: "payroll"}},
		Labels:       labels,
		Unknown:      &lost,
		SentFiles:    []journal.File{{Path: "/files/a.csv", Size: 7, RunID: private, Labels: labels}},
		UnknownCalls: []journal.UnknownCall{{Name: private}},
	})
	encoded, err := json.Marshal(shown)
	if err != nil || strings.Contains(string(encoded), private) {
		t.Errorf("a member reads %s, %v", encoded, err)
	}
	keepsWarnings := shown.Labels[0].Name == "untrusted" && len(shown.Unknown.EarlierCalls()) == 2 && !shown.Unknown.Cleared
	if !keepsWarnings || shown.Because != "the rule payroll" || shown.SentFiles[0].Size != 7 {
		t.Errorf("a member lacks what the decision needs: %s", encoded)
	}
}
