package clients_test

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestCompletions_HaveAReportBesideTheLastCallButNoRemark(t *testing.T) {
	report := strings.Repeat("Sales rose. ", 50) + "That is all."
	for beside, want := range map[string]string{report: report + "\n\nSaved.", "Looking.": "Saved."} {
		f := newChatFixture(t)
		f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			if request.Messages[len(request.Messages)-1].Role == "tool" {
				return mcptest.Say("Saved.")
			}
			return mcptest.Say(beside).And(mcptest.ModelCall{ID: "a", Name: "shop__find", Arguments: "{}"})
		})
		got := f.do("ann", completions, `{"model":"support","messages":[{"role":"user","content":"report"}]}`)
		if content := gjson.Get(got.body, "choices.0.message.content").Str; content != want {
			t.Errorf("got %s, want the content %q", got.body, want)
		}
	}
}
