package clients_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestCompletions_HaveOnlyTheFinalResponse(t *testing.T) {
	report := strings.Repeat("Sales rose. ", 50) + "That is all."
	for _, beside := range []string{report, "Looking."} {
		f := newChatFixture(t)
		f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			if request.Messages[len(request.Messages)-1].Role == "tool" {
				return mcptest.Say("Saved.")
			}
			return mcptest.Say(beside).And(mcptest.ModelCall{ID: "a", Name: "shop__find", Arguments: "{}"})
		})
		got := f.do("ann", completions, `{"model":"support","messages":[{"role":"user","content":"report"}]}`)
		if content := gjson.Get(got.body, "choices.0.message.content").Str; content != "Saved." {
			t.Errorf("got %s, want only the final response", got.body)
		}
	}
}

func TestRun_OffersAReportBesideACall(t *testing.T) {
	report := strings.Repeat("Sales rose. ", 50) + "That is all."
	for _, test := range []struct{ beside, final, text, interim string }{
		{report, "Saved.", "Saved.", report},
		{report, "", report, ""},
		{report, "\n\n", report, ""},
		{"Looking.", "\n\n", "\n\n", "Looking."},
	} {
		f := newChatFixture(t)
		f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			if slices.ContainsFunc(request.Messages, func(message mcptest.ModelMessage) bool { return message.Role == "tool" }) {
				return mcptest.Say(test.final)
			}
			return mcptest.Say(test.beside).And(mcptest.ModelCall{ID: "a", Name: "shop__find", Arguments: "{}"})
		})
		got := f.do("ann", completions, `{"model":"support","messages":[{"role":"user","content":"report"}]}`)
		equal(t, "the completion", gjson.Get(got.body, "choices.0.message.content").Str, test.text)
		run := f.readJSON("ann", "GET /v1/runs/"+got.run, "")
		equal(t, "the text", run.Get("text").Str, test.text)
		equal(t, "the interim text", run.Get("interim_texts.0").Str, test.interim)
	}
}

// A record is a few levels deeper than its arguments, and the journal's encoder accepts 10,000.
func TestRun_RejectsArgumentsThatAreNestedTooDeep(t *testing.T) {
	for depth, want := range map[int]string{1000: "ok", 1001: "refused", 9998: "refused"} {
		arguments := `{"a":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}"
		f := newChatFixture(t)
		f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			last := request.Messages[len(request.Messages)-1]
			switch {
			case last.Role != "tool":
				return mcptest.Ask(mcptest.ModelCall{ID: "a", Name: "shop__find", Arguments: arguments})
			case strings.Contains(last.Content, "nested more than 1000 levels deep"):
				return mcptest.Say("refused")
			default:
				return mcptest.Say("ok")
			}
		})
		got := f.do("ann", completions, `{"model":"support","messages":[{"role":"user","content":"find"}]}`)
		equal(t, "the answer at the depth "+strconv.Itoa(depth), gjson.Get(got.body, "choices.0.message.content").Str, want)
	}
}
