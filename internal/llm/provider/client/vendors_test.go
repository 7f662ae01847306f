package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/model"
)

func TestGenerate_RequestsFineGrainedToolStreaming(t *testing.T) {
	const (
		noField = "Invalid parameters: tools.0.custom.eager_input_streaming: Extra inputs are not permitted"
		haiku   = "us.anthropic.claude-haiku-4-5-20251001-v1:0"
	)
	for _, c := range []struct {
		model string
		// errors has the server's response to each form, and want the forms of two consecutive calls.
		errors map[string]string
		want   string
	}{
		{"claude-sonnet-4-5", nil, "field field"},
		{"us.anthropic.claude-opus-4-7", nil, "field field"},
		{haiku, nil, "beta beta"},
		{"qwen", nil, "none none"},
		{"claude-x", map[string]string{"field": noField}, "field beta beta"},
		{"claude-x", map[string]string{"field": noField, "beta": "invalid beta flag"}, "field beta none none"},
		{"claude-x", map[string]string{"field": "Bad request"}, "field none none"},
		{haiku, map[string]string{"beta": "invalid beta flag"}, "beta none none"},
	} {
		var forms []string
		s := serve(t, claude, func(w http.ResponseWriter, r *http.Request, body string) bool {
			form := map[string]string{
				"true own": "field", "false own,fine-grained-tool-streaming-2025-05-14": "beta", "false own": "none",
			}[fmt.Sprint(gjson.Get(body, "tools.0.eager_input_streaming").Bool(), " ", r.Header.Get("Anthropic-Beta"))]
			forms = append(forms, form)
			return c.errors[form] != "" && rejects("", c.errors[form])(w, r, body)
		}, func(o *openai.Options) { o.Headers = map[string]string{"anthropic-beta": "own"} })
		request := conversation()
		request.Model, request.Tools = c.model, []model.Tool{{Name: "f"}}
		for range 2 {
			if response, err := s.Generate(t.Context(), request, nil); err != nil || response.OmittedTools != nil {
				t.Errorf("%s: omitted %v, error %v", c.model, response.OmittedTools, err)
			}
		}
		if s.received(); strings.Join(forms, " ") != c.want {
			t.Errorf("%s with %v: sent %v, want %s", c.model, c.errors, forms, c.want)
		}
	}
}

func TestGenerate_SendsToolHistoryAsTextWithoutTools(t *testing.T) {
	for api := range replies {
		for _, message := range []string{
			"The toolConfig field must be defined when using toolUse and toolResult content blocks.",
			"litellm.UnsupportedParamsError: Bedrock doesn't support tool calling without `tools=` param specified.",
			"Requests which include `tool_use` or `tool_result` blocks must define `tools`.",
		} {
			s, request := serve(t, api, func(w http.ResponseWriter, r *http.Request, body string) bool {
				return !gjson.Get(body, "tools").Exists() && rejects("toolu_foreign", message)(w, r, body)
			}), conversation()
			request.Messages[1].ToolCalls[0].Arguments = `{"order":7}`
			for _, requests := range []int{2, 1} {
				_, body := s.generate(t, request, requests)
				roles := gjson.Get(body, "messages.#.role").Raw + gjson.Get(body, "input.#.role").Raw
				lacks := func(text string) bool { return !strings.Contains(body, text) }
				if roles != `["user","assistant","user"]` || slices.ContainsFunc([]string{`f with {\"order\":7}`, "not user input", `result`, "more"}, lacks) {
					t.Errorf("%s: sent %s", api, body)
				}
			}
			request.Tools = []model.Tool{{Name: "f"}}
			if _, body := s.generate(t, request, 1); !strings.Contains(body, "toolu_foreign") {
				t.Errorf("%s: with tools, sent %s", api, body)
			}
		}
	}
}

const needsResponses = "This model is only supported in v1/responses and not in v1/chat/completions."

func TestGenerate_FindsAzureResponsesRoute(t *testing.T) {
	for query, want := range map[string]string{
		"?api-version=2025-04-01-preview":  "/openai/responses?api-version=2025-04-01-preview",
		"/?api-version=2024-12-01-preview": "/openai/v1/responses",
		"?api-version=2024-10-21&team=a":   "/openai/v1/responses?team=a",
	} {
		for api, requests := range map[string]int{chat: 2, responses: 1} {
			_, body := serve(t, api, func(w http.ResponseWriter, r *http.Request, body string) bool {
				switch {
				case r.URL.Path == "/openai/deployments/prod"+chat:
					rejects("", needsResponses)(w, r, body)
				case r.RequestURI == want:
					streamsOnce(fmt.Sprintf(replies[responses], 1))(w, r, body)
				default:
					http.Error(w, r.RequestURI, http.StatusNotFound)
				}
				return true
			}, func(o *openai.Options) { o.BaseURL += "/openai/deployments/prod" + query }).generate(t, conversation(), requests)
			wantJSON(t, body, "model", `"prod"`)
		}
	}
}

func TestGenerate_ReportsFirstErrorAfterFailedAdjustment(t *testing.T) {
	for _, status := range []int{http.StatusNotFound, http.StatusServiceUnavailable} {
		_, err := serve(t, chat, func(w http.ResponseWriter, r *http.Request, body string) bool {
			if r.URL.Path == chat {
				return rejects("", needsResponses)(w, r, body)
			}
			http.Error(w, "no such route", status)
			return true
		}).Generate(t.Context(), conversation(), nil)
		for _, want := range []string{"only supported in v1/responses", "(use the Responses API)", "no such route"} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%v lacks %q", err, want)
			}
		}
		if _, outage := errors.AsType[*model.Unavailable](err); outage != (status == http.StatusServiceUnavailable) {
			t.Errorf("status %d: outage = %v", status, outage)
		}
	}
}

func TestGenerate_ReportsBedrockGuardrail(t *testing.T) {
	const (
		intervened = `"amazon-bedrock-guardrailAction":"INTERVENED",`
		trace      = `"amazon-bedrock-trace":{"guardrail":{"outputs":[%s]}},`
	)
	// The members replace @ in each stream.
	for _, c := range []struct{ api, stream string }{
		{chat, `{@"choices":[{"delta":{"content":"Sorry"}}]} {"choices":[{"delta":{"tool_calls":[{"id":"c","function":{"name":"f"}}]},"finish_reason":"stop"}]}`},
		{claude, `{"type":"message","content":[{"type":"text","text":"Sorry"},{"type":"tool_use","name":"f"}],"stop_reason":"end_turn"} {@"type":"message_stop"}`},
		{claude, `{@"type":"content_block_delta","delta":{"type":"text_delta","text":"Sorry"}} {"type":"message","content":[{"type":"tool_use"}],"stop_reason":"end_turn"}`},
		{responses, `{"type":"response.completed","response":{@"output":[{"type":"message","content":[{"text":"Sorry"}]},{"type":"function_call","name":"f"}]}}`},
	} {
		for members, refused := range map[string]bool{
			intervened: true,
			intervened + fmt.Sprintf(trace, `{"action":"ANONYMIZED"},{"action":"BLOCKED"}`): true,
			intervened + fmt.Sprintf(trace, `{"action":"ANONYMIZED"}`):                      false,
			`"amazon-bedrock-guardrailAction":"NONE",`:                                      false,
			`"other":{` + intervened + `"a":1},`:                                            false,
		} {
			stream := strings.ReplaceAll(c.stream, "@", members)
			response, _ := serve(t, c.api, streamsOnce(strings.Fields(stream)...)).generate(t, conversation(), 1)
			if (response.Refusal != "") != refused || (len(response.ToolCalls) == 0) != refused || response.Text != "Sorry" || response.Cut != "" {
				t.Errorf("%s: %+v", stream, response)
			}
		}
	}
}

func TestGenerate_ReportsFilterErrorAsRefusal(t *testing.T) {
	for api := range replies {
		for document, status := range map[string]int{
			`{"code":"content_filter","param":"prompt","message":"The response was filtered."}`:                        400,
			`{"code":"invalid_prompt","message":"Your prompt was flagged as potentially violating our usage policy."}`: 400,
			`{"code":"bio_policy","message":"No."}`:                                                                    400,
			`{"type":"invalid_request_error","message":"Output blocked by content filtering policy"}`:                  400,
			`{"code":"400","message":"litellm.ContentPolicyViolationError: no"}`:                                       400,
			`{"code":403,"message":"m requires moderation on OpenAI. Your input was flagged for violence."}`:           403,
		} {
			event := `{"type":"error","error":` + document + `}`
			for text, intercept := range map[string]interceptor{
				"half": streamsOnce(firstDelta[api], event),
				"":     func(w http.ResponseWriter, _ *http.Request, _ string) bool { http.Error(w, event, status); return true },
			} {
				response, _ := serve(t, api, intercept).generate(t, conversation(), 1)
				if reason := strings.TrimSuffix(gjson.Get(document, "message").Str, "."); !strings.Contains(response.Refusal, reason) || response.Cut == "" || response.Text != text {
					t.Errorf("%s, %s: %+v", api, document, response)
				}
			}
		}
		// A filter that is down has not decided anything.
		serve(t, api, streamsOnce(`{"error":{"code":503,"type":"content_filter"}}`)).generate(t, conversation(), 2)
	}
}
