package terminal

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/journal"
)

func TestProse_KeepsSpacesJoinersAndEmoji(t *testing.T) {
	const words = "⚠\ufe0f 👩\u200d💻 PDF\u200cها"
	const prose = words + " 1\u202f200\u00a0€"
	s := NewTranscript(false, 200)
	s.Whole = true
	check := func(want string, lines []string) {
		t.Helper()
		if got := strings.Join(lines, "\n"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	question := elicitation.Request{Message: prose + "\u3000\u3000\u202e?", Fields: []elicitation.Field{{Examples: []string{prose + "\u202e"}}}}
	check(prose+" ?\n"+indent+"1. "+prose+`\u202e`, s.question(question))
	check(prose+`\u202e"`, s.Cautions(approval.Briefing{LaterMessages: []approval.LaterMessage{{Input: prose + "\u202e"}}}))
	check(prose, s.outcome(journal.RunFinished{Text: prose}))
	check(`{"name":"山田"}`, s.outcome(journal.RunFinished{Output: `{"name":"\u5c71\u7530"}`}))
	check(words, s.Lines(journal.Record{Entry: journal.RunStarted{Input: words}}))
	check(words, s.Lines(journal.Record{Entry: journal.MessageReceived{Input: words}}))
	check(words, s.startContext(journal.RunStarted{Instructions: words}))
	check(words, s.delegation(journal.ToolCallStarted{Child: "run", Arguments: []byte(`{"task":"` + words + `"}`)}))
	check(`SA1\u200d1`, s.Cautions(approval.Briefing{LaterMessages: []approval.LaterMessage{{Input: "pay SA1\u200d1"}}}))
}

func TestSuspension_ShowsEscapedArgumentsAsLetters(t *testing.T) {
	wait := journal.Suspended{CallID: "c", Name: "pay", Arguments: []byte(`{"to": "\u5c71\u7530", "id": "7\u200c1", "note": "\u5c71\u3000\u7530\nx"}`)}
	got := strings.Join(NewTranscript(false, 200).suspension(wait), "\n")
	if !strings.Contains(got, `{"to":"山田","id":"7\u200c1",`) || !strings.Contains(got, "| 山\u3000田\n") {
		t.Errorf("got %s", got)
	}
}
