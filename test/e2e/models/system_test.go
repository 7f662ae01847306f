package models_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/anthropic"
)

func TestMock_ReportsOneSystemMessage(t *testing.T) {
	t.Parallel()
	for id, d := range map[string]dialect{"gpt-5": dialects[1], "gpt-5.6": dialects[1], "gpt-6.2-sol": dialects[1], "claude-sonnet-5-6": dialects[4]} {
		mock := d.start(t, mcptest.Say("Hi."))
		rt := newModelRuntime(t, psych.Options{Model: d.model(mock)})
		_, err := run(t, rt, modelAcme, "{name: a, instructions: Be brief., model: "+id+"}", "Go.", psych.Instructions("Use French."))
		check(t, err)
		got := mock.Requests()[0].Messages
		if len(got) != 2 || got[0].Role != "system" || got[0].Content != "Be brief.\n\nUse French." {
			t.Errorf("%s: got %+v", id, got)
		}
	}
}

// unsplitStart sends a Run's first request with one system block, as a release before the split would.
type unsplitStart struct{ model.Port }

func (p unsplitStart) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if len(request.Messages) == 1 {
		ctx = provider.WithSystemParts(ctx, request.System, provider.SystemParts{Stable: request.System})
	}
	return p.Port.Generate(ctx, request, onText)
}

func TestRun_ContinuesToolLoopWhoseThinkingIsBoundToOneSystemBlock(t *testing.T) {
	t.Parallel()
	lookup := mcptest.Ask(modelCall("lookup", "{}"))
	mock := mcptest.NewModel(t, lookup, lookup, mcptest.Say("{}"))
	mock.Enforce(mcptest.Anthropic)
	port := must(anthropic.New(anthropic.Options{BaseURL: mock.URL(), Client: &http.Client{Transport: nettest.Transport(t)}}))
	rt := newModelRuntime(t, psych.Options{Model: psych.UseModel(unsplitStart{port}), Tools: lookupTool(func() string { return "found" })})
	const agent = "{name: a, instructions: Be brief., model: claude-sonnet-5-6, tools: [lookup], output_schema: {type: object}}"
	_, err := run(t, rt, modelAcme, agent, "Go.", psych.Instructions("Use French."))
	check(t, err)
	requests := mock.Requests()
	if len(requests) != 3 || last(requests).Reasoning != 1 {
		t.Errorf("%d requests, the last with %d thinking blocks; want 3 and 1", len(requests), last(requests).Reasoning)
	}
	contains(t, requests[0].Messages[0].Content, "Be brief.\n\nUse French.\n\nWhen you have finished")
	if got := last(requests).Messages[0].Content; !strings.HasSuffix(got, `{"type":"object"}`+"\n\nUse French.") {
		t.Errorf("the caller's instructions do not follow the output format: %q", got)
	}
}
