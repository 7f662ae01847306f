package modelcall

import (
	"context"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// deltaModel streams a fixed response in the given deltas.
type deltaModel struct {
	deltas []string
	// cut and calls are those of the response. verbatim imitates inline_reasoning: false, and separates a vendor's own API.
	cut                 string
	calls               []model.ToolCall
	verbatim, separates bool
}

func (m deltaModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	provider.ExtrasOf(&request).Reporter.Update(func(report *provider.Report) {
		*report = provider.Report{Verbatim: m.verbatim, SeparatesReasoning: m.separates}
	})
	for _, delta := range m.deltas {
		onText(delta)
	}
	return model.Response{Text: strings.Join(m.deltas, ""), Cut: m.cut, ToolCalls: m.calls}, nil
}

// splits returns every division of a text into at most three deltas, and the division into single characters.
func splits(text string) [][]string {
	all := [][]string{strings.Split(text, "")}
	for i := range text {
		for j := range text[i:] {
			all = append(all, []string{text[:i], text[i : i+j], text[i+j:]})
		}
	}
	return all
}

// reasoningCase is a response, and the circumstances that decide which of its text is the answer.
type reasoningCase struct {
	text string
	// answer is the expected answer, unless kept is set. The answer is then the whole text.
	answer string
	kept   bool
	// retracted means that the reasoning is streamed before it is recognized.
	retracted bool

	model deltaModel
	// instructions and schema are the Spec's, and message and result are the last of the history.
	instructions, schema, message, result string
	// earlier is the reasoning of the model's previous response.
	earlier string
}

func (c reasoningCase) step() Step {
	step := newConversation(0, false).step
	definition := *step.Spec
	definition.Instructions = c.instructions
	definition.OutputSchema = spec.JSON(c.schema)
	step.Spec = &definition
	add := func(message model.Message) { step.History.Messages = append(step.History.Messages, message) }
	if c.earlier != "" {
		previous := model.Response{Text: c.earlier + "Hi."}
		separateReasoning(&previous, "Hi.", "m")
		add(model.Message{Role: model.RoleAssistant, Text: previous.Text, Parts: previous.Parts})
		add(model.Message{Role: model.RoleUser, Text: "Again."})
	}
	if c.message != "" {
		add(model.Message{Role: model.RoleUser, Text: c.message})
	}
	if c.result != "" {
		add(model.Message{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "c", Name: "read", Arguments: "{}"}}})
		add(model.Message{Role: model.RoleTool, CallID: "c", Text: c.result})
	}
	return step
}

// check tries every split of the text, and returns the recorded response.
func (c reasoningCase) check(t *testing.T) (got journal.ModelCallFinished) {
	t.Helper()
	if c.kept {
		c.answer = c.text
	}
	step := c.step()
	for _, deltas := range splits(c.text) {
		c.model.deltas = deltas
		var shown, ever string
		entries, err := Caller{
			Port: c.model,
			Now:  time.Now,
			OnText: func(delta string) {
				shown += delta
				ever += delta
			},
			OnReset: func() { shown = "" },
		}.Do(t.Context(), step)
		if err != nil {
			t.Fatal(err)
		}
		got = entries[0].(journal.ModelCallFinished)
		if got.Text != c.answer || shown != c.answer || RawText(got) != c.text || (ever != c.answer && !c.retracted) {
			t.Errorf("%q: recorded %q, shown %q, streamed %q; want %q", deltas, got.Text, shown, ever, c.answer)
			break
		}
	}
	return got
}

func TestDo_SeparatesReasoningFromAnswer(t *testing.T) {
	call := deltaModel{calls: []model.ToolCall{{ID: "a", Name: "lookup", Arguments: "{}"}}}
	cases := []reasoningCase{
		{text: "\n<think>\nSecret <b>.\n</think>\n\nYes.", answer: "Yes."},
		{text: `<think type="deep" n='9'>Secret.</think> Yes.`, answer: "Yes."},
		{text: "<seed:think>A.</seed:think><thought>B.</thought>[1]", answer: "[1]"},
		{text: "<think>A.</think>Write\n</think>\n\nthere.", answer: "Write\n</think>\n\nthere."},
		{text: "<think>A.</think><think>Unclosed.", answer: "<think>Unclosed."},
		{text: "<think>Use `</think>`.</think>Yes.", answer: "Yes."},
		{text: "<think>\n~~~\n</think>\n~~~\n</think>Yes.", answer: "Yes."},
		{text: "<think>\n```\na\n```</think>Yes.", answer: "Yes."},
		{text: "<think>A ` and ~5.\n\nB.</think>Yes.", answer: "Yes."},
		{text: "<think>Secret.</think>"},
		{text: "<think>Secret.", model: deltaModel{cut: provider.CutLength}},
		{text: "Secret.\n</think>\n\nYes.", answer: "Yes.", retracted: true},
		{text: "```\na\n```\n</think>\nYes.", answer: "Yes.", retracted: true},
		{text: "Secret.\n</think>\n\n", model: call, retracted: true},
		{text: "Secret `</think>` <a.</think>Yes.", answer: "Yes.", earlier: "A.\n</think>\n"},
		{text: "<think>A.</think>Yes.", answer: "Yes.", model: deltaModel{separates: true}},

		// Malformed Markdown in the reasoning makes the closing tag look like code.
		{text: "<think>A ` b.\n</think>\n\nYes.", answer: "Yes."},
		{text: "<think>\n```go\na\n </think>\r\nYes.", answer: "Yes."},
		{text: "<think>~~~\na </think>\n</think>\nA\n</think>", answer: "A\n</think>"},
		{text: "[THINK]`\n[/THINK]", model: call},
		{text: "<think>`\n</think>\nYes, and", answer: "Yes, and", model: deltaModel{cut: provider.CutLength}},

		// Only a request for both tags of the same marker keeps them.
		{text: "<think>A.</think>Yes.", answer: "Yes.", instructions: "Never show <think> to the user."},
		{text: "<think>A.</think>Yes.", answer: "Yes.", result: "A page about <think> and </think>."},
		{text: "<think>A.</think><thought>B.</thought>", answer: "<thought>B.</thought>", instructions: "Use <thought></thought>."},
		{text: `<think>A.</think>{"a":1}`, answer: `{"a":1}`, instructions: "Use <think></think>.", schema: `{"type":"object"}`},
	}
	for _, m := range append(fixedMarkers, elementMarker("think")) {
		cases = append(cases, reasoningCase{text: m.opening + "A." + m.closing + "Yes.", answer: "Yes."})
	}
	for _, c := range cases {
		got := c.check(t)
		if wantEmpty := c.answer == "" && c.model.cut == "" && c.model.calls == nil; got.Empty != wantEmpty {
			t.Errorf("%q: Empty = %t", c.text, got.Empty)
		}

		// Only the model that wrote the reasoning gets it back.
		step := newConversation(0, false).step
		step.History.Messages = append(step.History.Messages, model.Message{Role: model.RoleAssistant, Text: got.Text, Parts: got.Parts})
		for candidate, want := range map[spec.Fallback]string{{Model: "m"}: c.text, {Model: "other"}: c.answer, {Endpoint: "other", Model: "m"}: c.answer} {
			sent := step.request(candidate).Messages[1]
			var parts strings.Builder
			for _, part := range sent.Parts {
				parts.WriteString(part.Text + string(part.State))
			}
			if sent.Text != want || (sent.Parts != nil && parts.String() != want) {
				t.Errorf("%q: %+v gets back %+v", c.text, candidate, sent)
			}
		}
	}
}

func TestDo_KeepsTextThatOnlyLooksLikeReasoning(t *testing.T) {
	const tagged, unopened, object = "<think>A.</think>Yes.", "A.\n</think>\n\n", `{"type":"object"}`
	for _, c := range []reasoningCase{
		// No chat template emits these.
		{text: "<reasoning>A.</reasoning><verdict>B</verdict>"},
		{text: `<reasoning>A.</reasoning>{"a":1}`, schema: object},
		{text: "<thoughts>A.</thoughts>Yes."},
		{text: "<Thought>A.</Thought>Yes."},
		{text: "<thinker>Plato</thinker>"},
		{text: "<think />A.</think>Yes."},
		{text: "[thinking aloud] Yes."},
		{text: "<3"},
		{text: " Yes."},
		{text: "Qwen writes <think>a</think> first."},
		{text: "It writes <think>\na\n</think>\n\nfirst."},
		{text: "The tag is:\n</think>"},

		// The marker is in code.
		{text: "It is\n```\n</think>\n```\nOK?"},
		{text: "It is\n~~~\n</think>\n\n~~~\nOK?"},
		{text: "````\n```\n</think>\n\n```\n````"},
		{text: "~~~\n```\n</think>\n\nx"},
		{text: "```\n```go\n</think>\n\nx\n```"},
		{text: "1. ```\n   </think>\n\n   ```"},
		{text: "> ~~~\n> </think>\n\nOK?"},
		{text: "It is\n\n    </think>\n\nOK?"},
		{text: "<pre>\n</think>\n</pre>"},
		{text: "Use ``a`\n</think>\n`` there."},
		{text: "    " + tagged},
		{text: "```\n" + tagged + "\n```"},
		{text: "~~~\n</think>\n~~~\nOK?", earlier: unopened},

		// The marker is never closed.
		{text: "<think>The answer is 7."},
		{text: "<think>A.</thought>Yes."},
		{text: "[THINK] is a token."},
		{text: "<think>Let me see.", model: deltaModel{calls: []model.ToolCall{{ID: "a", Name: "lookup", Arguments: "{}"}}}},
		{text: "<think>```\n</think>Yes, and", model: deltaModel{cut: provider.CutLength}},
		{text: "<think>A ` b.</think>\nYes."},
		{text: "<think>A ` b.\n</think> Yes."},
		{text: "So <think>`\n</think>\nYes."},
		{text: "<think>`\n</think>\nYes.", instructions: "Use <think></think>."},
		{text: "Yes.", earlier: unopened},
		{text: "It writes <think>a</think> first.", earlier: unopened},

		// The tags were requested.
		{text: tagged, instructions: "Reply as <think>…</think> and a verdict."},
		{text: tagged, message: "Reply as <think>…</think> and a verdict."},
		{text: unopened + "Yes.", message: "Put </think> between two paragraphs."},
		{text: unopened + "Yes.", message: "Put </think> between two paragraphs.", earlier: unopened},
		{text: "<think>A.</think>[1]", instructions: "Use <think></think>.", schema: object},
		{text: "<think>A.</think>```\n{}\n```", instructions: "Use <think></think>.", schema: object},

		// The host sends reasoning separately.
		{text: unopened + "Yes.", model: deltaModel{separates: true}},
		{text: unopened + "Yes.", model: deltaModel{separates: true}, earlier: unopened},

		// The endpoint has inline_reasoning: false.
		{text: tagged, model: deltaModel{verbatim: true}},
		{text: "<think>A.</think>{}", model: deltaModel{verbatim: true}, schema: object},
		{text: "<think>A.", model: deltaModel{verbatim: true, cut: provider.CutLength}},
		{text: unopened + "Yes.", model: deltaModel{verbatim: true}, earlier: unopened},
	} {
		c.kept = true
		c.check(t)
	}
}

// Whatever the text and its deltas, the stream ends up with the recorded answer, and no byte of the text is lost.
func TestDo_StreamAgreesWithRecordedAnswer(t *testing.T) {
	tokens := []string{"<think>", "</think>", "<mm:think>", "</mm:think>", "[THINK]", "[/THINK]", "`", "```", "~~~", "\n", "\n\n", "    ", "a", "<", ">"}
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(tokens), 1, 12).Draw(t, "tokens"), "")
		c := reasoningCase{
			instructions: rapid.SampledFrom([]string{"", "<think></think>"}).Draw(t, "instructions"),
			earlier:      rapid.SampledFrom([]string{"", "A.</think>"}).Draw(t, "earlier"),
			model:        deltaModel{cut: rapid.SampledFrom([]string{"", provider.CutLength}).Draw(t, "cut")},
		}
		for rest := text; rest != ""; {
			n := rapid.IntRange(1, len(rest)).Draw(t, "length")
			c.model.deltas = append(c.model.deltas, rest[:n])
			rest = rest[n:]
		}
		var shown string
		caller := Caller{Port: c.model, Now: time.Now, OnText: func(delta string) { shown += delta }, OnReset: func() { shown = "" }}
		entries, err := caller.Do(t.Context(), c.step())
		if err != nil {
			t.Fatal(err)
		}
		got := entries[0].(journal.ModelCallFinished)
		if got.Empty {
			shown += got.Text // it is at most white space, which is not streamed
		}
		if shown != got.Text || RawText(got) != text {
			t.Fatalf("%q: shown %q, recorded %q, raw %q", c.model.deltas, shown, got.Text, RawText(got))
		}
	})
}

func TestDo_WithholdsReasoningOfModelThatOmitsOpeningTag(t *testing.T) {
	step := newConversation(0, false).step
	for i, text := range []string{"Secret.\n</think>\n\nYes.", "Secret.</think>Yes.", "Secret.\n</think>\nYes.", "Yes."} {
		var ever string
		entries, err := Caller{Port: deltaModel{deltas: strings.Split(text, "")}, Now: time.Now, OnText: func(delta string) { ever += delta }, OnReset: func() {}}.Do(t.Context(), step)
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
