package modelcall

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// stoppedModel streams its text one character at a time, and is then cancelled. A "|" in the text is a retry.
type stoppedModel struct {
	text     string
	verbatim bool
	cancel   func()
}

func (m stoppedModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	provider.ExtrasOf(&request).Reporter.Update(func(report *provider.Report) {
		*report = provider.Report{Verbatim: m.verbatim}
	})
	for delta := range strings.SplitSeq(m.text, "") {
		if delta == "|" {
			request.OnReset()
		} else {
			onText(delta)
		}
	}
	m.cancel()
	return model.Response{}, ctx.Err()
}

func TestStreamed_HasOnlyTheAnswerOfACancelledResponse(t *testing.T) {
	for _, test := range []struct {
		text, want string
		verbatim   bool
	}{
		{text: "It ships on Mon", want: "It ships on Mon"},
		{text: "See [1] and [2]", want: "See [1] and [2]"},
		{text: "A first try|A sec", want: "A sec"},
		{text: "A first try|"},
		{text: " \n"},
		{text: "<think>Secret"},
		{text: "<think>Secret.</think>It ships", want: "It ships"},
		{text: "Secret.\n</think>\n\nIt ships", want: "It ships"},
		{text: "Secret.\n</think>"},
		{text: "Write </think> after", want: "Write </think> after"},
		{text: "Text.\n</think>\n\nMore", want: "Text.\n</think>\n\nMore", verbatim: true},
		{text: `<tool_call>{"name": "lookup", "argu`},
		{text: "One moment.\n<tool_call>{\"name\": \"lookup\", \"argu", want: "One moment."},
		{text: "The markup is:\n<tool_call> and then", want: "The markup is:\n<tool_call> and then"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		step := newConversation(0, false).step
		step.Tools = []model.Tool{{Name: "lookup"}}
		caller := Caller{
			Port:     stoppedModel{test.text, test.verbatim, cancel},
			OnText:   func(string) {},
			OnReset:  func() {},
			Streamed: &Streamed{},
			Now:      time.Now,
		}
		if _, err := caller.Do(ctx, step); err == nil {
			t.Fatalf("%q: the step succeeded", test.text)
		}
		if got := caller.Streamed.Answer(); got != test.want {
			t.Errorf("%q: kept %q, want %q", test.text, got, test.want)
		}
	}
}

func TestStreamed_WithholdsUnopenedReasoningAfterAStoppedResponse(t *testing.T) {
	step := newConversation(0, false).step
	earlier := model.Response{Text: "A.\n</think>\n\nYes."}
	separateReasoning(&earlier, "Yes.", step.Spec.Model.Model)
	step.History.Messages = append(step.History.Messages,
		model.Message{Role: model.RoleAssistant, Text: earlier.Text, Parts: earlier.Parts},
		model.Message{Role: model.RoleUser, Text: "A story, please."},
		runlog.CutOff("Once upon"),
		model.Message{Role: model.RoleUser, Text: "Continue."},
	)
	ctx, cancel := context.WithCancel(t.Context())
	shown := ""
	caller := Caller{
		Port:     stoppedModel{text: "Secret reasoning", cancel: cancel},
		OnText:   func(delta string) { shown += delta },
		OnReset:  func() {},
		Streamed: &Streamed{},
		Now:      time.Now,
	}
	if _, err := caller.Do(ctx, step); err == nil {
		t.Fatal("the step succeeded")
	}
	if kept := caller.Streamed.Answer(); shown != "" || kept != "" {
		t.Errorf("showed %q and kept %q", shown, kept)
	}
}
