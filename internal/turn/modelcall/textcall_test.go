package modelcall

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

type portFunc func(model.Request) (model.Response, error)

func (f portFunc) Generate(_ context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := f(request)
	onText(response.Text)
	return response, err
}

// stepWith performs a step with the tool lookup. The model repeats its last response, and fails instead of an
// empty one.
func stepWith(t *testing.T, responses ...model.Response) (entries []journal.Entry, requests []model.Request, shown string) {
	t.Helper()
	step := newConversation(0, false).step
	step.Tools = []model.Tool{{Name: "lookup"}}
	entries, err := Caller{
		Port: portFunc(func(request model.Request) (model.Response, error) {
			requests = append(requests, request)
			response := responses[min(len(requests), len(responses))-1]
			if response.Text == "" && response.ToolCalls == nil {
				return response, errors.New("bad request")
			}
			return response, nil
		}),
		OnText: func(text string) { shown += text }, OnReset: func() { shown = "" }, Now: time.Now,
	}.Do(t.Context(), step)
	if err != nil {
		t.Fatal(err)
	}
	return entries, requests, shown
}

const (
	bareCall   = `{"name": "lookup", "arguments": {"id": 7}}`
	hermesCall = "<tool_call>\n" + bareCall + "\n</tool_call>"
)

func TestDo_WarnsOfCallWrittenAsText(t *testing.T) {
	for text, isCall := range map[string]bool{
		hermesCall:                                                      true,
		"<think>Hm.</think>\n" + hermesCall:                             true,
		"Let me check.\n\n" + hermesCall:                                true,
		`<tool_call>{"name": "other", "argu`:                            true,
		"<function=lookup>{}</function>":                                true,
		"[TOOL_CALLS]lookup[ARGS]{}":                                    true,
		"<|python_tag|>" + bareCall:                                     true,
		"<｜DSML｜tool_calls></｜DSML｜tool_calls>":                         true,
		"<｜tool▁calls▁begin｜>lookup":                                    true,
		"<|channel|>commentary to=functions.lookup <|message|>{}":       true,
		"```tool_code\nlookup(id=7)\n```":                               true,
		"[Called the tool lookup with {}]":                              true,
		bareCall:                                                        true,
		"```json\n[" + bareCall + "]\n```":                              true,
		"[lookup(id=7)]":                                                true,
		`<tool_call id="1" name="lookup">{}</tool_call>`:                true,
		"One moment. <tool_use name='lookup'>{}</tool_use>":             true,
		`<seed:tool_call><function=lookup></function></seed:tool_call>`: true,
		`<function name="lookup"><param name="id">7</param></function>`: true,
		"<start_function_call>call:lookup{}<end_function_call>":         true,
		`<lookup id="7"/>`:                                              true,
		`<action name="lookup"><id>7</id></action>`:                     true,
		"Like this:\n~~~\n" + hermesCall + "\n~~~\nNow:\n" + hermesCall: true,
		"One stray ` here.\n" + hermesCall:                              true,
		"One stray ` here.\n<tool_call>lookup `id`</tool_call>":         true,
		"Waves ~~~ in a sentence.\n" + hermesCall:                       true,
		"I use <prefix> and <codec>.\n" + hermesCall:                    true,
		"    <tool_call>lookup</tool_call>":                             true,
		"\n\t" + hermesCall + "\n\n" + hermesCall + "\n":                true,
		"    [TOOL_CALLS]lookup[ARGS]{}":                                true,
		"I use <code> tags.\n" + hermesCall:                             true,
		"```\nnever closed\n" + hermesCall:                              true,
		"I use `a`.\n```tool_code\nlookup(id=7)\n```":                   true,

		"A stray ` here.\n\nWrite `a: <tool_call>lookup</tool_call>`":                      false,
		"A stray ` here.\n```xml\n" + hermesCall + "\n```":                                 false,
		"Like this: ```xml\n" + hermesCall + "\n\n```":                                     false,
		"Like this:\n<code class=\"xml\">\n" + hermesCall + "\n</code>":                    false,
		"Like this:\n~~~\n" + hermesCall + "\n~~~\nThat calls `lookup`":                    false,
		"Like this:\n````\n```\n" + hermesCall + "\n```\n````":                             false,
		"Like this:\n<pre>\n" + hermesCall + "\n</pre>":                                    false,
		"Write `a: <tool_call>lookup</tool_call>`":                                         false,
		"Like this:\n\n    <tool_call>lookup</tool_call>":                                  false,
		"    <tool_call>lookup</tool_call>\nThat calls `lookup`":                           false,
		"    <tool_call>lookup</tool_call>\n\nOr:\n\n    <tool_call>lookup {}</tool_call>": false,
		`<p class="note">Use lookup.</p>`:                                                  false,
		"Qwen writes <tool_call> before it calls lookup.":                                  false,
		"Like this:\n```xml\n" + hermesCall + "\n```":                                      false,
		"Like this:\n" + hermesCall + "\nThe server parses it.":                            false,
		`{"name": "Ada", "arguments": ["a"]}`:                                              false,
		`{"name": "lookup", "description": "", "parameters": {}}`:                          false,
		"[1]": false,
	} {
		entries, requests, shown := stepWith(t, model.Response{Text: text})
		got := entries[0].(journal.ModelCallFinished)
		if (len(requests) == 2) != isCall || (len(got.Warnings) == 1) != isCall || len(got.ToolCalls) > 0 || got.Text != strings.TrimPrefix(text, "<think>Hm.</think>\n") || shown != got.Text {
			t.Errorf("%q: %d requests, shown %q, recorded %+v", text, len(requests), shown, got)
		}
	}
}

func TestDo_RequestsRealCallAfterText(t *testing.T) {
	entries, requests, shown := stepWith(t,
		model.Response{Text: hermesCall, Usage: model.Usage{Output: new(int64(9))}},
		model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: "lookup"}}})
	if len(entries) != 2 || len(requests) != 2 {
		t.Fatalf("%d requests, entries %+v", len(requests), entries)
	}
	discarded, got := entries[0].(journal.ModelCallDiscarded), entries[1].(journal.ModelCallFinished)
	if discarded.Usage.Tokens() != 9 || len(got.ToolCalls) != 1 || got.Warnings != nil || shown != "" {
		t.Errorf("shown %q, entries %+v", shown, entries)
	}
	if sent := requests[1].Messages; len(sent) != 3 || !strings.Contains(sent[2].Text, "no tool was called") {
		t.Errorf("the second request has the messages %+v", sent)
	}
}

func TestDo_KeepsTextIfSecondRequestFails(t *testing.T) {
	entries, _, shown := stepWith(t, model.Response{Text: hermesCall}, model.Response{})
	got := entries[0].(journal.ModelCallFinished)
	if got.Text != hermesCall || shown != hermesCall || len(got.Warnings) != 2 || !strings.Contains(got.Warnings[0], "bad request") {
		t.Errorf("shown %q, recorded %+v", shown, got)
	}
}

func TestDo_ReportsOverflowIfCompactionFails(t *testing.T) {
	step := newConversation(0, false).step
	step.Spec = &spec.Spec{Model: spec.Model{Model: "m"}}
	for range 20 {
		step.History.Messages = append(step.History.Messages,
			model.Message{Role: model.RoleAssistant, Text: strings.Repeat("a ", 1000)}, model.Message{Role: model.RoleUser, Text: "more"})
	}
	_, err := Caller{
		Port: portFunc(func(request model.Request) (model.Response, error) {
			if strings.HasPrefix(request.System, "Summarize") {
				return model.Response{}, &model.Unavailable{}
			}
			return model.Response{}, &model.ContextOverflow{}
		}),
		OnText: func(string) {}, OnReset: func() {}, Now: time.Now,
	}.Do(t.Context(), step)
	if _, outage := errors.AsType[*Outage](err); !outage || !strings.Contains(fmt.Sprint(err), "context window") {
		t.Errorf("got %v", err)
	}
}

func TestDo_WarnsIfClosingTagOfReasoningWasInCode(t *testing.T) {
	for text, warns := range map[string]bool{
		"<think>It ends like this:\n```\n</think>\n```\nDone.": true,
		"<think>A stray ` here.\n</think>\nDone.":              false,
		"<think>A stray ` here.\n</think>\nUse `x`":            false,
		"<think>A stray ` here.\n</think>\n```\nx\n```":        false,
		"<think>```\nNever closed.\n</think>\nDone.":           false,
		"<think>It ends `\n</think>\nso`\nDone.":               true,
		"<think>It ends <pre></think></pre> so. Done.":         true,
		"<think>Use `x` and <prefix>.\n</think>\nDone.":        false,
		"<think>Write `</think>` last.</think>Done.":           false,
	} {
		entries, _, _ := stepWith(t, model.Response{Text: text})
		got := entries[0].(journal.ModelCallFinished)
		if codes := warning.Codes(got.WarningDetails); slices.Contains(codes, "text_as_reasoning") != warns || strings.HasPrefix(got.Text, "<think>") {
			t.Errorf("%q: got %q with the codes %v", text, got.Text, codes)
		}
	}
}
