package client_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

var bothParts = provider.SystemParts{Stable: "stable", Caller: "caller"}

// splitPort tells its client that the system prompt "whole" consists of parts, as a Run does.
type splitPort struct {
	model.Port
	parts provider.SystemParts
}

func (p splitPort) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	extras := provider.ExtrasOf(&request)
	extras.System = provider.SplitSystem{Whole: "whole", Parts: p.parts}
	provider.SetExtras(&request, extras)
	return p.Port.Generate(ctx, request, onText)
}

func (s *server) splitting(parts provider.SystemParts) *server {
	s.Port = splitPort{s.Port, parts}
	return s
}

func instructed(id string) model.Request {
	return model.Request{Model: id, System: "whole", Messages: []model.Message{{Role: model.RoleUser, Text: "hello"}}}
}

const developerTexts = `input.#(role=="developer")#.content.0.text`

func TestSystem_PlacementFollowsGPTVersion(t *testing.T) {
	framed := fmt.Sprintf("%q", provider.FrameCaller("caller"))
	s := serve(t, responses, nil).splitting(bothParts)
	for _, test := range []struct{ ids, developer, instructions string }{
		{"m o3 gpt-5 gpt-5.5 gpt-35-turbo gpt-4o gpt-4-32k gpt-oss-120b gpt-5-2025-08-07 cerebras-gpt-6.7b mygpt-7 claude-sonnet-5-6", `[]`, `"whole"`},
		{"gpt-5.6 gpt-5.10 gpt-6-sol gpt-6.1-sol gpt-6-2026-09-01 openai.gpt-5.6-terra", `["stable","caller"]`, ""},
		{"gpt-6.2-sol openai/gpt-6.2-sol prod_GPT-6-2 ft:gpt-6.2:acme gpt-7", `["stable"]`, framed},
	} {
		for id := range strings.FieldsSeq(test.ids) {
			t.Run(id, func(t *testing.T) {
				_, body := s.generate(t, instructed(id), 1)
				wantJSON(t, body, developerTexts, test.developer)
				wantJSON(t, body, "instructions", test.instructions)
			})
		}
	}
}

func TestSystem_BreakpointFollowsOption(t *testing.T) {
	for option, want := range map[*bool]string{nil: `{"mode":"explicit"}`, new(true): `{"mode":"explicit"}`, new(false): ""} {
		s := serve(t, responses, nil, func(o *openai.Options) { o.CacheMarkers = option })
		_, body := s.generate(t, instructed("gpt-6.2-sol"), 1)
		wantJSON(t, body, developerTexts, `["whole"]`)
		wantJSON(t, body, "input.0.content.0.prompt_cache_breakpoint", want)
	}
}

func TestSystem_CallerFollowsMarker(t *testing.T) {
	for _, test := range []struct{ api, id, path, want string }{
		{claude, "claude-sonnet-5-6", "system", `["stable","caller"]`},
		{claude, "deepseek-chat", "system", `["whole"]`},
		{chat, "anthropic/claude-sonnet-5.6", "messages.0.content", `["stable","caller"]`},
		{chat, "openai/gpt-6.2-sol", "messages.0.content", `["stable","caller"]`},
		{chat, "qwen/qwen3-max", "messages.0.content", `["whole"]`},
	} {
		s := serve(t, test.api, nil, func(o *openai.Options) { o.CacheMarkers = new(true) }).splitting(bothParts)
		request := instructed(test.id)
		for range 3 {
			response, body := s.generate(t, request, 1)
			wantJSON(t, body, test.path+".#.text", test.want)
			wantJSON(t, body, test.path+".0.cache_control.type", `"ephemeral"`)
			if n := strings.Count(body, "cache_control"); n != 3 && test.want != `["whole"]` {
				t.Errorf("%d markers, want 3: %s", n, body)
			}
			follow(&request, response)
		}
	}
}

func TestSystem_WithOnlyCallerInstructions(t *testing.T) {
	parts := provider.SystemParts{Stable: " \n", Caller: "caller"}
	_, body := serve(t, responses, nil).splitting(parts).generate(t, instructed("gpt-6.2-sol"), 1)
	wantJSON(t, body, "[instructions,input.0.role]", `["caller","user"]`)

	request := instructed("claude-sonnet-5-6")
	request.Tools = []model.Tool{{Name: "f"}}
	_, body = serve(t, claude, nil).splitting(parts).generate(t, request, 1)
	wantJSON(t, body, "[system.#.text,tools.0.cache_control.type]", `[["caller"],"ephemeral"]`)
}

func TestSystem_IgnoresPartsOfReplacedPrompt(t *testing.T) {
	for api, id := range map[string]string{responses: "gpt-6.2-sol", claude: "claude-sonnet-5-6", chat: "claude-sonnet-5-6"} {
		request := instructed(id)
		request.System = "redacted"
		_, body := serve(t, api, nil).splitting(bothParts).generate(t, request, 1)
		if !strings.Contains(body, "redacted") || strings.Contains(body, "stable") || strings.Contains(body, "caller") {
			t.Errorf("%s: %s", api, body)
		}
	}
}

func TestSystem_ReturnsToInstructionsIfRejected(t *testing.T) {
	for message, firstRequests := range map[string]int{
		"prompt_cache_breakpoint is not supported on this model": 3,
		"Invalid value: 'developer'":                             2,
		"input[0].content must be a string":                      3,
		"Developer instruction is not enabled":                   2,
		"System messages are not allowed":                        2,
		"Bad request":                                            3,
	} {
		s := serve(t, responses, rejects(`"developer"`, message)).splitting(bothParts)
		request := instructed("gpt-6.2-sol")
		request.OnReasoning = func(string) {} // a guess could omit the summaries
		for _, requests := range []int{firstRequests, 1} {
			response, body := s.generate(t, request, requests)
			wantJSON(t, body, "[instructions,input.#]", `["whole",1]`)
			if len(response.Warnings) > 0 {
				t.Errorf("%s: %q", message, response.Warnings)
			}
		}
	}
}

func TestSystem_KeepsDeveloperMessageAfterOtherRejection(t *testing.T) {
	for message, requests := range map[string]int{
		"Bad request": 4,
		`text.format is invalid in {"role":"developer"}`:           3,
		`text.format is invalid in {"prompt_cache_breakpoint":{}}`: 3,
	} {
		s := serve(t, responses, rejects("json_schema", message))
		request := instructed("gpt-6.2-sol")
		request.OutputSchema = []byte(`{"type":"object"}`)
		s.generate(t, request, requests)
		_, body := s.generate(t, request, 1)
		wantJSON(t, body, "input.0.content.0.prompt_cache_breakpoint.mode", `"explicit"`)
		wantJSON(t, body, developerTexts, `["whole"]`)
	}
}

func TestSystem_KeepsDeveloperMessageIfOnlyBreakpointIsRejected(t *testing.T) {
	for _, message := range []string{
		"prompt_cache_breakpoint is not supported in a developer message",
		"input.0.content.0: Extra inputs are not permitted",
		"Bad request",
	} {
		s := serve(t, responses, rejects("prompt_cache_breakpoint", message)).splitting(bothParts)
		for _, requests := range []int{2, 1} {
			_, body := s.generate(t, instructed("gpt-6.2-sol"), requests)
			wantJSON(t, body, developerTexts, `["stable"]`)
		}
	}
}

func TestSystem_FollowsSpecUnlessAzureDeploymentHasVersion(t *testing.T) {
	for _, test := range []struct{ deployment, id, developer string }{
		{"prod", "gpt-6.2-sol", `["stable"]`},
		{"prod", "gpt-5", `[]`},
		{"prod-gpt-6-2", "m", `["stable"]`},
		{"prod-gpt-5.6", "gpt-6.2-sol", `["stable","caller"]`},
		{"gpt-4o", "gpt-6.2-sol", `[]`},
	} {
		s := serve(t, responses, streamsOnce(fmt.Sprintf(replies[responses], 1)), func(o *openai.Options) {
			o.BaseURL += "/openai/deployments/" + test.deployment + "?api-version=2025-04-01-preview"
		})
		_, body := s.splitting(bothParts).generate(t, instructed(test.id), 1)
		wantJSON(t, body, developerTexts, test.developer)
		wantJSON(t, body, "model", `"`+test.deployment+`"`)
	}
}
