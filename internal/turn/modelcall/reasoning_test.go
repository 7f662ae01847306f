package modelcall

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// chunkedModel streams its text in chunks of a fixed number of characters.
type chunkedModel struct {
	text string
	size int
}

func (m chunkedModel) Generate(_ context.Context, _ model.Request, onText func(string)) (model.Response, error) {
	for chunk := range slices.Chunk([]rune(m.text), m.size) {
		onText(string(chunk))
	}
	return model.Response{Text: m.text}, nil
}

func TestDo_SeparatesReasoningFromAnswer(t *testing.T) {
	const unopened = "Secret.\n</think>\n\nYes."
	for text, want := range map[string]string{
		"<think>Secret.</think>Yes.":                                                                    "Yes.",
		"\n<think>\nSecret <b>.\n</think>\n\nYes.":                                                      "Yes.",
		`<think type="deep" budget='9'>Secret.</think> Yes.`:                                            "Yes.",
		"<seed:think>Secret.</seed:think><Thought>More.</Thought>[1]":                                   "[1]",
		"[THINK]Secret.[/THINK]Yes.":                                                                    "Yes.",
		"◁think▷Secret.◁/think▷Yes.":                                                                    "Yes.",
		"<|START_THINKING|>Secret.<|END_THINKING|>Yes.":                                                 "Yes.",
		"<|channel|>analysis<|message|>Secret.<|end|><|start|>assistant<|channel|>final<|message|>Yes.": "Yes.",
		"<think>Secret.": "",
		unopened:         "Yes.",

		"Qwen writes <think>a</think> first.": "=",
		"It ends with\n```\n</think>\n```":    "=",
		"<thinker>Plato</thinker>":            "=",
		"[thinking aloud] Yes.":               "=",
		"<3":                                  "=",
		" Yes.":                               "=",
	} {
		if want == "=" {
			want = text
		}
		for _, size := range []int{1, 2, 7, 1000} {
			step := newConversation(0, false).step
			var shown, ever string
			entries, err := Caller{
				Port: chunkedModel{text, size}, Now: time.Now,
				OnText: func(delta string) { shown, ever = shown+delta, ever+delta }, OnReset: func() { shown = "" },
			}.Do(t.Context(), step)
			if err != nil {
				t.Fatal(err)
			}
			got := entries[0].(journal.ModelCallFinished)
			if got.Text != want || shown != want || ever != want && text != unopened || got.Empty != (want == "") {
				t.Errorf("%q in chunks of %d: recorded %q, shown %q, streamed %q", text, size, got.Text, shown, ever)
			}

			step.History.Messages = append(step.History.Messages, model.Message{Role: model.RoleAssistant, Text: got.Text, Parts: got.Parts})
			for candidate, want := range map[spec.Fallback]string{{Model: "m"}: text, {Model: "other"}: want, {Endpoint: "other", Model: "m"}: want} {
				sent := step.request(candidate).Messages[1]
				var parts strings.Builder
				for _, part := range sent.Parts {
					parts.WriteString(part.Text + string(part.State))
				}
				if sent.Text != want || sent.Parts != nil && parts.String() != want {
					t.Errorf("%q: %+v gets back %+v", text, candidate, sent)
				}
			}
		}
	}
}

func TestDo_WithholdsReasoningOfModelThatOmitsOpeningTag(t *testing.T) {
	step := newConversation(0, false).step
	for i, text := range []string{"Secret.\n</think>\n\nYes.", "Secret.</think>Yes.", "Secret.\n</think>\nYes.", "Yes."} {
		var ever string
		entries, err := Caller{Port: chunkedModel{text, 3}, Now: time.Now, OnText: func(delta string) { ever += delta }, OnReset: func() {}}.Do(t.Context(), step)
		if err != nil {
			t.Fatal(err)
		}
		got := entries[0].(journal.ModelCallFinished)
		if got.Text != "Yes." || RawText(got) != text || i > 0 && ever != "Yes." {
			t.Errorf("%q: recorded %+v, streamed %q", text, got, ever)
		}
		step.History.Messages = append(step.History.Messages,
			model.Message{Role: model.RoleAssistant, Text: got.Text, Parts: got.Parts}, model.Message{Role: model.RoleUser, Text: "again"})
	}
}
