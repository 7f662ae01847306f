package modelcall

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// watchReasoning performs a step, and checks that its deltas add up to the recorded response, which it returns.
func watchReasoning(t *testing.T, step Step, port model.Port) journal.ModelCallFinished {
	t.Helper()
	var text, reasoning string
	entries, err := Caller{
		Port:   port,
		Now:    time.Now,
		OnText: func(delta string) { text += delta },
		OnReasoning: func(delta string) {
			if !utf8.ValidString(delta) {
				t.Errorf("the delta %q splits a character", delta)
			}
			reasoning += delta
		},
		OnReset: func() {
			text = ""
			reasoning = ""
		},
	}.Do(t.Context(), step)
	if err != nil {
		t.Fatal(err)
	}
	response := entries[len(entries)-1].(journal.ModelCallFinished)
	if response.Text != text || response.Reasoning != reasoning {
		t.Errorf("streamed %q and %q, but recorded %q and %q", reasoning, text, response.Reasoning, response.Text)
	}
	return response
}

func TestShowReasoning_StreamsInlineReasoningWithoutMarkers(t *testing.T) {
	for want, cases := range map[string][]reasoningCase{
		"Très € cher.": {
			{text: "<think>\nTrès € cher.</think>No.", answer: "No."},
			{text: "◁think▷Très € cher.◁/think▷No.", answer: "No."},
			{text: "Très € cher.</think>No.", answer: "No.", earlier: "Hm.</think>"},
			{text: "<think>Très € cher.</think>", model: deltaModel{calls: []model.ToolCall{{ID: "c", Name: "read"}}}},
		},
		"Use `</think>`.": {{text: "<think>Use `</think>`.</think>No.", answer: "No."}},
		"A ` b.": {
			{text: "<think>A ` b.\n</think>\nIt is too late.", answer: "It is too late."},
			{text: "<think>A ` b.\n</think>\n", model: deltaModel{calls: []model.ToolCall{{ID: "c", Name: "read"}}}},
		},
		"It is": {{text: "<think>It is late, a", model: deltaModel{cut: provider.CutLength}}},
		"": {
			{text: "<think>It is too late.", answer: "<think>It is too late."},
			{text: "It is too late.", answer: "It is too late.", earlier: "Hm.</think>"},
			{text: "<think>Hm.</think>No.", answer: "<think>Hm.</think>No.", instructions: "Use <think> and </think>."},
		},
	} {
		for _, c := range cases {
			step := c.step()
			step.Spec.ShowReasoning = true
			for _, c.model.deltas = range splits(c.text) {
				got := watchReasoning(t, step, c.model)
				if got.Text != c.answer || strings.TrimSpace(got.Reasoning) != want {
					t.Fatalf("%q: got %q and %q, want %q and %q", c.model.deltas, got.Reasoning, got.Text, want, c.answer)
				}
			}
			step.Spec.ShowReasoning = false
			if got := watchReasoning(t, step, c.model); got.Reasoning != "" {
				t.Errorf("%q: the Spec shows no reasoning, but got %q", c.text, got.Reasoning)
			}
		}
	}
}

func TestShowReasoning_DiscardsReasoningOfModelThatFailsOrRefuses(t *testing.T) {
	step := reasoningCase{}.step()
	step.Spec.ShowReasoning = true
	step.Spec.Model.Fallback = &[]spec.Fallback{{Model: "refuses"}, {Model: "answers"}}
	got := watchReasoning(t, step, portFunc(func(request model.Request) (model.Response, error) {
		request.OnReasoning("The reasoning of " + request.Model)
		switch request.Model {
		case "refuses":
			return model.Response{Refusal: "no"}, nil
		case "answers":
			return model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: "read"}}}, nil
		}
		return model.Response{}, statusError(404, "no such model")
	}))
	if got.Reasoning != "The reasoning of answers" {
		t.Errorf("got the reasoning %q", got.Reasoning)
	}
}

func TestShowReasoning_SurvivesServerErrorForSummaries(t *testing.T) {
	step := reasoningCase{}.step()
	step.Spec.ShowReasoning = true
	got := watchReasoning(t, step, portFunc(func(request model.Request) (model.Response, error) {
		if request.OnReasoning != nil {
			return model.Response{}, statusError(500, "internal error")
		}
		return model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: "read"}}}, nil
	}))
	if len(got.ToolCalls) != 1 {
		t.Errorf("got %+v", got)
	}
}
