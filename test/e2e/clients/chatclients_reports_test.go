package clients_test

import (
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
