package chat

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const testRun = "run_0123456789abcdef0123456789abcdef"

// textLog records text and the names of calls, with "!" for each retraction.
type textLog struct {
	Encoder

	steps []string
}

func (*textLog) Live() bool { return true }

func (l *textLog) Text(_ ID, delta string) { l.steps = append(l.steps, delta) }

func (l *textLog) Call(call Call) { l.steps = append(l.steps, call.Name) }

func (l *textLog) Retract(ID) bool {
	l.steps = append(l.steps, "!")
	return true
}

func TestTranslator_RetractsOnlyTextThatRetryChanges(t *testing.T) {
	for _, test := range []struct{ known, events, final, want string }{
		{"", "ab ! a bc d", "abcd", "ab c d"},
		{"", "ab ! a x", "ax", "ab ! ax"},
		{"", "abc ! ab", "ab", "abc ! ab"},
		{"", "ab !", "", "ab !"},
		{"ab", "a bc", "abc", "c"},
		{"ab", "x", "x", "! x"},
	} {
		var known Known
		known.AddText(ID{Run: testRun, Turn: 1}, test.known)
		log := &textLog{}
		translator := newTranslator(testRun, known, log)
		translator.applyRecord(journal.Record{Entry: journal.TurnStarted{Turn: 1}})
		for text := range strings.FieldsSeq(test.events) {
			event := live.Event{Type: live.TextDelta, Text: text}
			if text == "!" {
				event = live.Event{Type: live.TextReset}
			}
			translator.apply(event)
		}
		translator.applyRecord(journal.Record{Entry: journal.ModelCallFinished{Turn: 1, Text: test.final}})
		if got := strings.Join(log.steps, " "); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestTranslator_WithholdsOnlyCallsOfClientTools(t *testing.T) {
	for want, offered := range map[string][]journal.ClientTool{"shop__find": {{Name: "find"}}, "client__find shop__find": nil} {
		log := &textLog{}
		translator := newTranslator(testRun, Known{}, log)
		for _, entry := range []journal.Entry{
			journal.RunStarted{ClientTools: offered}, journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "client__find"}, {CallID: "b", Name: "shop__find"}}},
		} {
			translator.applyRecord(journal.Record{Entry: entry})
		}
		if got := strings.Join(log.steps, " "); got != want {
			t.Errorf("with the client tools %v, the client sees the calls %q, want %q", offered, got, want)
		}
	}
}

func TestParseID_AcceptsOnlyWhatStringReturns(t *testing.T) {
	for _, id := range []ID{{Run: testRun}, {Run: testRun, Turn: 2, Call: 3}, {Run: testRun, Turn: 2, Wait: 17}} {
		if got, ok := ParseID(id.String()); !ok || got != id {
			t.Errorf("%s: got %+v", id, got)
		}
	}
	for _, text := range []string{"", "call_1", testRun, testRun + "-01", testRun + "-1-c0", testRun + "-1-w-1", testRun + "-1-c1-result", `run_"-1`} {
		if id, ok := ParseID(text); ok {
			t.Errorf("%q was parsed as %+v", text, id)
		}
	}
}

// appendOnlyLog is a protocol that cannot retract text.
type appendOnlyLog struct{ textLog }

func (*appendOnlyLog) Retract(ID) bool { return false }

func TestTranslator_DoesNotCompleteReasoningThatClientClaimsToHave(t *testing.T) {
	var known Known
	known.AddText(ID{Run: testRun, Turn: 1}, "<think>")
	log := &appendOnlyLog{}
	translator := newTranslator(testRun, known, log)
	reasoning := model.Part{Type: model.PartState, Name: "inline_reasoning", State: []byte(`"<think>Secret.</think>"`)}
	translator.applyRecord(journal.Record{Entry: journal.TurnStarted{Turn: 1}})
	translator.applyRecord(journal.Record{Entry: journal.ModelCallFinished{Turn: 1, Text: "Yes.", Parts: []model.Part{reasoning}}})
	if len(log.steps) > 0 || !translator.end.Unfinished {
		t.Errorf("the client got %q and the end %+v", log.steps, translator.end)
	}
}

func TestTranslator_AppendsOnlyARemarkThatARetryChanges(t *testing.T) {
	calls := []journal.RequestedCall{{Name: "find"}}
	for _, test := range []struct {
		retried string
		calls   []journal.RequestedCall
		want    string
	}{
		{"Let me look.", calls, "I will|\n\nLet me look.|find"},
		{"I will look.", calls, "I will| |look.|find"},
		{"", calls, "I will|find"},
		{"It is here.", nil, "I will"},
	} {
		log := &appendOnlyLog{}
		translator := newTranslator(testRun, Known{}, log)
		translator.applyRecord(journal.Record{Entry: journal.TurnStarted{Turn: 1}})
		translator.apply(live.Event{Type: live.TextDelta, Text: "I will"})
		translator.apply(live.Event{Type: live.TextReset})
		for word := range strings.SplitAfterSeq(test.retried, " ") {
			translator.apply(live.Event{Type: live.TextDelta, Text: word})
		}
		translator.applyRecord(journal.Record{Entry: journal.ModelCallFinished{Turn: 1, Text: test.retried, ToolCalls: test.calls}})
		if got := strings.Join(log.steps, "|"); got != test.want || translator.end.Unfinished != (test.calls == nil) {
			t.Errorf("%q: the client got %q and the end %+v", test.retried, got, translator.end)
		}
	}
}
