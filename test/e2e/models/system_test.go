package models_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

func TestMock_ReportsOneSystemMessage(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
	servers := fmt.Sprintf("mcp_servers: [{name: s, url: %q}]\n", server.URL())
	const (
		brief  = "instructions: Be brief.\n"
		format = "output_schema: {type: object}\n"
		mimic  = `instructions: "Be brief.\n\nTool servers:\n- none\n\nBe kind.\n"` + "\n"
	)
	system := func(d dialect, id, fields string) string {
		mock := d.start(t, mcptest.Say("{}"))
		rt := newModelRuntime(t, psych.Options{Model: d.model(mock), MCP: &psych.MCP{}, Egress: loopback})
		_, err := run(t, rt, modelAcme, "name: a\nmodel: "+id+"\n"+fields, "Go.", psych.Instructions("Use <French>."))
		check(t, err)
		got := mock.Requests()[0].Messages
		if len(got) != 2 || got[0].Role != "system" {
			t.Fatalf("%s: got %+v", id, got)
		}
		return got[0].Content
	}
	for _, fields := range []string{brief, brief + servers, brief + format, mimic + servers + format} {
		want := system(dialects[1], "gpt-5", fields) // this model's prompt is not split
		contains(t, want, "Be brief.", "\n\nUse <French>.")
		for id, d := range map[string]dialect{"gpt-5.6": dialects[1], "gpt-6.2-sol": dialects[1], "claude-sonnet-5-6": dialects[4]} {
			if got := system(d, id, fields); got != want {
				t.Errorf("%s: got %q, want %q", id, got, want)
			}
		}
		marked := fmt.Sprintf(`[{"type":"text","text":%q,"cache_control":{"type":"ephemeral"}}]`, want)
		if got := system(dialects[7], "anthropic/claude-sonnet-5.6", fields); got != marked {
			t.Errorf("got %s, want %s", got, marked)
		}
	}
}

// unsplitStart sends a Run's first request with one system block, as a release before the split would.
type unsplitStart struct{ model.Port }

func (p unsplitStart) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if len(request.Messages) == 1 {
		extras := provider.ExtrasOf(&request)
		extras.System = provider.SplitSystem{}
		provider.SetExtras(&request, extras)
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
	contains(t, string(requests[0].Body), `Be brief.\n\nUse French.\n\nWhen you have finished`)
	if got := gjson.GetBytes(last(requests).Body, "system.1.text").Str; got != "Use French." {
		t.Errorf("the second system block is %q, want the caller's instructions", got)
	}
}
