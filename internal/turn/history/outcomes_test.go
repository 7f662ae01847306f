package history

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestUnknownOutcomes_FollowWritesAndThenText(t *testing.T) {
	for name, test := range map[string]struct {
		text   string
		writes []model.Write
		want   bool
	}{
		"a failed read":                        {text: "not found"},
		"a failed read with similar advice":    {text: "the card was declined; verify before repeating it"},
		"a failed read that quotes the advice": {text: "the log ends with: " + journal.UnknownResult},
		"a read without a response":            {text: "no response; " + modeltext.VerifyFirst, want: true},
		"a failed write":                       {writes: []model.Write{{Outcome: "error"}}},
		"a failed write that gives the advice": {text: journal.UnknownResult, writes: []model.Write{{Outcome: "error"}}},
		"an unknown write":                     {writes: []model.Write{{Outcome: "unknown"}}, want: true},
		"an unknown write on another branch":   {writes: []model.Write{{Outcome: "unknown", Branch: true}}},
		"a message without a list of writes":   {text: journal.UnknownResult, want: true},
		"a program that raised after a write":  {writes: []model.Write{{Outcome: "ok", Via: "run_code"}}},
		"a program with an unknown write":      {writes: []model.Write{{Outcome: "error"}, {Outcome: "unknown", Via: "run_code"}}, want: true},
		"a program that was stopped":           {writes: []model.Write{{Outcome: "ok", Via: "run_code", Unreported: true}}, want: true},
		"a lost program that only read":        {text: journal.UnknownResult, writes: []model.Write{{Outcome: "ok", Branch: true}}, want: true},
	} {
		h := History{Messages: []model.Message{{Role: model.RoleTool, CallID: "c", Failed: true, Text: test.text, Writes: test.writes}}}
		if got := h.UnknownOutcomes()["c"]; got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
