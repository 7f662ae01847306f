package client_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/model"
)

func image(data string) model.Part {
	return model.Part{Type: model.PartImage, MediaType: "image/png", Data: []byte(data), Text: "[" + data + "]"}
}

func TestGenerate_AdaptsAndRemembersPerTenant(t *testing.T) {
	for _, test := range []struct{ api, trigger, message, path, want string }{
		{chat, `"max_tokens"`, "Unsupported parameter: 'max_tokens' is not supported with this model. Use 'max_completion_tokens' instead.", "max_completion_tokens", "9000"},
		{chat, "9000", "Invalid max_tokens value, the valid range of max_tokens is [1, 8192]", "max_tokens", "8192"},
		{chat, "temperature", "Unsupported value: 'temperature' does not support 0 with this model.", "top_p", "0.5"},
		{chat, "reasoning_effort", "Unrecognized request argument supplied: reasoning_effort", "temperature", "0"},
		{chat, "stream_options", "body.stream_options: Extra inputs are not permitted", "stream", "true"},
		{chat, "response_format", "This response_format type is unavailable now", "reasoning_effort", `"low"`},
		{chat, "!reasoning_content", "The `reasoning_content` in the thinking mode must be passed back to the API.", "messages.1.reasoning_content", `" "`},
		{chat, "!thought_signature", "Function call is missing a thought_signature in functionCall parts.",
			"messages.1.tool_calls.0.extra_content.google.thought_signature", `"skip_thought_signature_validator"`},
		{chat, "toolu_", "Tool call id was toolu_foreign but must be a-z, A-Z, 0-9, with a length of 9.", "messages.#", "5"},
		{chat, `foreign"},{"role":"user"`, "Unexpected role 'user' after role 'tool'", "messages.#.role", `["user","assistant","tool","assistant","user"]`},
		{chat, "image_url", "unknown variant `image_url`, expected `text`", "messages.2.content", `"[one]"`},
		{chat, `"messages"`, "Invalid value: 'use /v1/responses'", "store", "false"},
		{responses, "include", "Encrypted content is not supported with this model.", "[reasoning.effort,max_output_tokens,text.format.type]", `["low",9000,"json_schema"]`},
		{claude, "adaptive", "adaptive thinking is not supported on this model", "thinking", `{"type":"enabled","budget_tokens":2048}`},
		{claude, "top_p", "`temperature` and `top_p` cannot both be specified for this model.", "[temperature,output_config.effort]", `[0,"low"]`},
		{claude, "9000", "max_tokens: 9000 > 4096, which is the maximum allowed number of output tokens", "max_tokens", "4096"},
	} {
		t.Run(test.message, func(t *testing.T) {
			s := serve(t, test.api, rejects(test.trigger, test.message))
			request := conversation(image("one"))
			request.Temperature, request.TopP, request.MaxOutputTokens = new(0.0), new(0.5), 9000
			request.ReasoningEffort, request.OutputSchema = "low", json.RawMessage(`{"type":"object"}`)
			_, body := s.generate(t, request, 2)
			wantJSON(t, body, test.path, test.want)
			s.generate(t, request, 1)
			request.Tenant = "b"
			s.generate(t, request, 2)
		})
	}
}

func TestGenerate_RemembersSwitchToResponsesAPIForAllTenantsOfModel(t *testing.T) {
	s := serve(t, chat, rejects(`"messages"`, "Function tools with reasoning_effort are not supported for m in /v1/chat/completions. Please use /v1/responses instead."))
	request := conversation()
	s.generate(t, request, 2)
	request.Tenant = "b"
	s.generate(t, request, 1)
	request.Model = "other"
	s.generate(t, request, 2)
}

func TestGenerate_ReplacesOnlyTheBadImage(t *testing.T) {
	const good, bad = "b25l", "YmFk" // "one" and "bad" in base64
	for api := range replies {
		s := serve(t, api, rejects(bad, "Could not process image"))
		pdf := model.Part{Type: model.PartFile, Data: []byte("%PDF-1.7")}
		request := conversation(pdf, image("bad"), image("one"))
		for _, requests := range []int{3, 1} {
			_, body := s.generate(t, request, requests)
			if !strings.Contains(body, good) || !strings.Contains(body, "[bad]") || !strings.Contains(body, "application/pdf") {
				t.Errorf("sent %s", body)
			}
		}
		s.generate(t, conversation(image("bad1"), image("bad2")), 4)
		if _, body := s.generate(t, conversation(image("bad1"), image("bad2"), image("one")), 1); !strings.Contains(body, good) {
			t.Errorf("a later image is missing: %s", body)
		}
		serve(t, api, rejects(good, "no"), func(o *openai.Options) { o.Images = new(false) }).generate(t, request, 1)
	}
}

func TestGenerate_OmitsRejectedTool(t *testing.T) {
	for api, message := range map[string]string{
		chat:      "GenerateContentRequest.tools[0].function_declarations[1].parameters.properties[temperature]: not supported",
		claude:    "tools.1.custom.input_schema: JSON schema is invalid.",
		responses: "Invalid schema for function 'odd': bad pattern",
	} {
		s := serve(t, api, rejects(`"odd"`, message))
		request := conversation()
		request.Tools, request.OutputSchema = []model.Tool{{Name: "f"}, {Name: "odd"}}, json.RawMessage(`{"type":"object"}`)
		for _, requests := range []int{2, 1} {
			response, body := s.generate(t, request, requests)
			if got := response.OmittedTools; len(got) != 1 || got[0].Name != "odd" || !strings.Contains(got[0].Reason, message) {
				t.Errorf("omitted %+v", got)
			}
			wantJSON(t, body, "[tools.#,response_format,text,output_config]", "[1]")
		}
	}
}

// turn sends the next request of a conversation and checks which provider state the request contained.
func (s *server) turn(t *testing.T, request *model.Request, requests int, want string) {
	t.Helper()
	response, body := s.generate(t, *request, requests)
	if got := strings.Join(regexp.MustCompile(`state-\d+`).FindAllString(body, -1), " "); got != want {
		t.Errorf("sent %q, want %q", got, want)
	}
	follow(request, response)
}

func TestGenerate_SendsStateOnlyWhereValid(t *testing.T) {
	for api := range replies {
		s, request := serve(t, api, rejects("state-2", "Invalid signature")), conversation()
		s.turn(t, &request, 1, "")
		s.turn(t, &request, 1, "state-1")
		s.turn(t, &request, 2, "")
		s.turn(t, &request, 1, "state-4")
		serve(t, api, nil).turn(t, &request, 1, "")
		request.Model = "other"
		s.turn(t, &request, 1, "")
	}
}

func TestGenerate_DropsThinkingAfterPrefixChange(t *testing.T) {
	for _, change := range []func(*model.Request){
		func(r *model.Request) { r.System = "new" },
		func(r *model.Request) { r.Tools = []model.Tool{{Name: "new"}} },
		func(r *model.Request) { r.Messages[2].Text = "shortened" },
	} {
		s, request := serve(t, claude, nil), conversation()
		request.Model = "claude-opus-5-5"
		s.turn(t, &request, 1, "")
		s.turn(t, &request, 1, "state-1")
		s.turn(t, &request, 1, "state-1 state-2")
		change(&request)
		s.turn(t, &request, 1, "")
		s.turn(t, &request, 1, "state-4")

		s, request = serve(t, claude, rejects("state-1", "The block is bound to a different conversation")), conversation()
		s.turn(t, &request, 1, "")
		change(&request)
		s.turn(t, &request, 2, "")
		s.turn(t, &request, 1, "state-3")
	}
}

func TestGenerate_KeepsThinkingAfterArgumentsAreReformatted(t *testing.T) {
	s, request := serve(t, claude, nil), conversation()
	request.Model, request.Messages[1].ToolCalls[0].Arguments = "claude-opus-5-5", `{"a": "<"}`
	s.turn(t, &request, 1, "")
	request.Messages[1].ToolCalls[0].Arguments = `{"a":"\u003c"}`
	s.turn(t, &request, 1, "state-1")
}

func TestGenerate_KeepsSignatureOnItsCall(t *testing.T) {
	s := serve(t, chat, streamsOnce(`{"choices":[{"finish_reason":"stop","delta":{"tool_calls":[`+
		`{"function":{"name":"f","arguments":"{}"},"extra_content":{"google":{"thought_signature":"s"}}},{"function":{"name":"g","arguments":"{}"}}]}}]}`))
	request := conversation()
	request.Model = "gemini-3-pro"
	s.turn(t, &request, 1, "")
	_, body := s.generate(t, request, 1)
	wantJSON(t, body, "messages.4.tool_calls.#.[extra_content.google.thought_signature]", `[["s"],[]]`)
}

func TestGenerate_MergesExtraBody(t *testing.T) {
	s, request := serve(t, responses, nil), conversation()
	request.ReasoningEffort, request.ExtraBody = "low", json.RawMessage(`{"reasoning":{"summary":"auto"},"include":["x"],"seed":1,"tool_choice":"auto"}`)
	_, body := s.generate(t, request, 1)
	wantJSON(t, body, "[reasoning,include,seed,tool_choice]", `[{"effort":"low","summary":"auto"},["reasoning.encrypted_content","x"],1]`)
	for _, extra := range []string{`{"store":true}`, `{"Model":"x"}`, `[]`} {
		request.ExtraBody = json.RawMessage(extra)
		if _, err := s.Generate(t.Context(), request, nil); err == nil || len(s.received()) != 1 {
			t.Errorf("%s was accepted", extra)
		}
	}
}
