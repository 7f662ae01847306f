package client_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// reasoned returns a request that collects its reasoning in *shown, with "!" for each reset.
func reasoned(modelID, effort string, shown *string) model.Request {
	request := conversation()
	request.Model = modelID
	request.ReasoningEffort = effort
	request.OnReasoning = func(delta string) { *shown += delta }
	request.OnReset = func() { *shown += "!" }
	return request
}

// serveGoogle is like serve for chat completions at one of Google's paths.
func serveGoogle(t *testing.T, path string, intercept interceptor) *server {
	return serve(t, chat, func(w http.ResponseWriter, r *http.Request, body string) bool {
		r.URL.Path = chat
		return intercept != nil && intercept(w, r, body)
	}, func(options *openai.Options) { options.BaseURL += path })
}

func TestGenerate_RequestsSummariesOnlyIfAsked(t *testing.T) {
	const (
		gemini     = "/v1beta/openai/"
		vertex     = "/v1/projects/p/locations/global/endpoints/openapi"
		thoughts   = "[reasoning_effort,extra_body.google.thinking_config]"
		summarized = `{"type":"adaptive","display":"summarized"}`
	)
	for _, test := range []struct{ api, model, effort, path, asked, unasked string }{
		{responses, "gpt-6", "", "reasoning", `{"summary":"auto"}`, ""},
		{responses, "gpt-6", "low", "reasoning", `{"effort":"low","summary":"auto"}`, `{"effort":"low"}`},
		{responses, "gpt-6", "none", "reasoning", `{"effort":"none"}`, `{"effort":"none"}`},
		{claude, "claude-opus-4-7", "high", "thinking", summarized, `{"type":"adaptive"}`},
		{claude, "claude-opus-4-7", "", "thinking", "", ""},
		{claude, "us.anthropic.claude-sonnet-5", "", "thinking", summarized, ""},
		{claude, "claude-sonnet-5", "none", "thinking", `{"type":"disabled"}`, `{"type":"disabled"}`},
		{claude, "claude-haiku-4-5@20251001", "low", "thinking.@keys", `["type","budget_tokens"]`, `["type","budget_tokens"]`},
		{gemini, "gemini-3-flash", "", thoughts, `[{"include_thoughts":true}]`, `[]`},
		{gemini, "gemini-3-flash", "minimal", thoughts, `[{"include_thoughts":true,"thinking_level":"minimal"}]`, `["minimal"]`},
		{gemini, "gemini-3.1-pro", "minimal", thoughts, `[{"include_thoughts":true,"thinking_level":"low"}]`, `["minimal"]`},
		{gemini, "gemini-3-flash", "max", thoughts, `["max"]`, `["max"]`},
		{gemini, "gemini-3-flash", "xhigh", thoughts, `["xhigh"]`, `["xhigh"]`},
		{gemini, "gemini-4-hydrogen", "xhigh", thoughts, `[{"include_thoughts":true,"thinking_level":"xhigh"}]`, `["xhigh"]`},
		{gemini, "gemini-4-hydrogen", "minimal", thoughts, `[{"include_thoughts":true,"thinking_level":"low"}]`, `["minimal"]`},
		{vertex, "google/gemini-4-hydrogen", "max", thoughts, `[{"include_thoughts":true,"thinking_level":"xhigh"}]`, `["max"]`},
		{vertex, "google/gemini-2.5-pro", "medium", thoughts, `[{"include_thoughts":true,"thinking_budget":8192}]`, `["medium"]`},
		{vertex, "meta/llama-4", "low", thoughts, `["low"]`, `["low"]`},
		{chat, "google/gemini-3-flash", "low", thoughts, `["low"]`, `["low"]`}, // a gateway
	} {
		t.Run(test.model+" "+test.effort, func(t *testing.T) {
			var s *server
			if test.api == gemini || test.api == vertex {
				s = serveGoogle(t, test.api, nil)
			} else {
				s = serve(t, test.api, nil)
			}
			request := reasoned(test.model, test.effort, new(string))
			_, body := s.generate(t, request, 1)
			wantJSON(t, body, test.path, test.asked)
			request.OnReasoning = nil
			_, body = s.generate(t, request, 1)
			wantJSON(t, body, test.path, test.unasked)
		})
	}
}

func TestGenerate_StreamsReasoningOnce(t *testing.T) {
	deltas := func(members ...string) (events []string) {
		for _, one := range members {
			events = append(events, `{"choices":[{"delta":{`+one+`}}]}`)
		}
		return append(events, `{"choices":[{"delta":{},"finish_reason":"stop"}]}`)
	}
	const (
		ok        = `"content":"ok"`
		thought   = `"extra_content":{"google":{"thought":true}}`
		completed = `{"type":"response.completed","response":{"output":[{"type":"reasoning","summary":[{"text":"One"},{"text":"Two"}]},` +
			`{"type":"message","content":[{"text":"ok"}]}]}}`
	)
	for name, test := range map[string]struct {
		api, want string
		events    []string
	}{
		"DeepSeek": {chat, "OneTwo", deltas(`"reasoning_content":"One"`, `"reasoning_content":"Two"`, ok)},
		"Ollama":   {chat, "OneTwo", deltas(`"content":"","reasoning":"One"`, `"content":"","reasoning":"Two"`, ok)},
		"vLLM":     {chat, "One", deltas(`"reasoning_content":"One","reasoning":"One"`, ok)},
		"OpenRouter": {chat, "One", deltas(`"reasoning":"One","reasoning_details":[{"type":"reasoning.text","text":"One"}]`,
			`"reasoning_details":[{"type":"reasoning.encrypted","data":"secret"}]`, ok)},
		"only details": {chat, "One\n\nTwo", deltas(`"reasoning_details":[{"type":"reasoning.summary","summary":"One","index":0}]`,
			`"reasoning_details":[{"type":"reasoning.summary","summary":"Two","index":1}]`, ok)},
		"LiteLLM": {chat, "One", deltas(`"reasoning_content":"One","thinking_blocks":[{"type":"thinking","thinking":"One"}]`,
			`"reasoning_content":"","thinking_blocks":[{"type":"thinking","thinking":"One","signature":"s"}]`, ok)},
		"Mistral":            {chat, "One", deltas(`"content":[{"type":"thinking","thinking":[{"text":"One"}]}]`, ok)},
		"Gemini":             {chat, "OneTwo", deltas(`"content":"<thought>One",`+thought, `"content":"Two",`+thought, `"content":"</thought>o"`, `"content":"k"`)},
		"Vertex AI":          {chat, "One", deltas(`"content":"One",`+thought, ok)},
		"Gemini, after text": {chat, "One", deltas(`"content":"o"`, `"content":"<thought>One",`+thought, `"content":"</thought>k"`)},
		"Responses": {responses, "One\n\nTwo", []string{
			`{"type":"response.reasoning_summary_part.added"}`,
			`{"type":"response.reasoning_summary_text.delta","delta":"On"}`,
			`{"type":"response.reasoning_summary_text.delta","delta":"e"}`,
			`{"type":"response.reasoning_text.delta","delta":"raw"}`,
			`{"type":"response.reasoning_summary_part.added"}`,
			`{"type":"response.reasoning_summary_text.delta","delta":"Two"}`,
			completed,
		}},
		"Responses, not streamed": {responses, "One\n\nTwo", []string{completed}},
		"Claude": {claude, "One\n\nTwo", []string{
			`{"type":"content_block_start","index":0,"content_block":{"type":"thinking","thinking":""}}`,
			`{"type":"content_block_delta","index":0,"delta":{"type":"thinking_delta","thinking":"One"}}`,
			`{"type":"content_block_delta","index":0,"delta":{"type":"signature_delta","signature":"secret"}}`,
			`{"type":"content_block_start","index":1,"content_block":{"type":"redacted_thinking","data":"secret"}}`,
			`{"type":"content_block_start","index":2,"content_block":{"type":"thinking","thinking":"Two"}}`,
			`{"type":"content_block_start","index":3,"content_block":{"type":"text","text":"ok"}}`,
			`{"type":"message_delta","delta":{"stop_reason":"end_turn"}}`,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var shown string
			response, _ := serve(t, test.api, streamsOnce(test.events...)).generate(t, reasoned("m", "", &shown), 1)
			if shown != test.want || response.Text != "ok" {
				t.Errorf("got the reasoning %q and the text %q, want %q and ok", shown, response.Text, test.want)
			}
			if stored, _ := json.Marshal(response.Parts); strings.Contains(string(stored), "thought") {
				t.Errorf("the answer would go back as a thought: %s", stored)
			}
		})
	}
}

func TestGenerate_ResetsReasoningOfFailedAttempt(t *testing.T) {
	for _, delta := range []string{`"reasoning":"Lost"`, `"reasoning":"Lost","content":"text"`} {
		var shown string
		s := serve(t, chat, streamsOnce(`{"choices":[{"delta":{`+delta+`}}]}`, `{"choices":[{"delta":{},"finish_reason":"error"}]}`))
		if _, err := s.Generate(t.Context(), reasoned("m", "", &shown), func(string) {}); err != nil || shown != "Lost!" {
			t.Errorf("%s: got %q, %v; want one reset", delta, shown, err)
		}
	}
}

func TestGenerate_ContinuesWithoutRejectedSummaries(t *testing.T) {
	for _, test := range []struct {
		api, field, message, effortPath string
		requests                        int
	}{
		{responses, `"summary"`, "Your organization must be verified to generate reasoning summaries.", "reasoning.effort", 2},
		{responses, `"summary"`, "Unsupported parameter: 'reasoning.summary' is not supported with this model.", "reasoning.effort", 2},
		{responses, `"summary"`, "Bad request.", "reasoning.effort", 4},
		{claude, `"display"`, "thinking.adaptive.display: Extra inputs are not permitted", "output_config.effort", 2},
		{chat, "include_thoughts", "Thinking_config.include_thoughts is only enabled when thinking is enabled.", "reasoning_effort", 2},
	} {
		t.Run(test.message, func(t *testing.T) {
			s := serve(t, test.api, rejects(test.field, test.message))
			if test.api == chat {
				s = serveGoogle(t, "/v1beta/openai", rejects(test.field, test.message))
			}
			request := reasoned("gemini-3-flash", "low", new(string))
			for _, requests := range []int{test.requests, 1} {
				response, err := s.Generate(t.Context(), withExtras(request, provider.Extras{Purpose: provider.FirstTry}), nil)
				bodies := s.received()
				if err != nil || len(bodies) != requests || len(response.Warnings) != 1 || !strings.Contains(response.Warnings[0], "summaries") {
					t.Fatalf("got %q, %v after %d requests, want a warning after %d", response.Warnings, err, len(bodies), requests)
				}
				wantJSON(t, bodies[requests-1], test.effortPath, `"low"`)
				s.bodies = nil
			}
		})
	}
}
