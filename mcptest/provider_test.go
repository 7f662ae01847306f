package mcptest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

const (
	chatPath      = "/chat/completions"
	responsesPath = "/responses"
	messagesPath  = "/v1/messages"
	userHi        = `{"role":"user","content":"hi"}`
	imagePart     = `[{"type":"image_url","image_url":{"url":"data:image/png;base64,AAAA"}}]`
)

// rawClient sends literal JSON, so that these tests do not depend on the product's clients.
type rawClient struct {
	t      *testing.T
	mock   *mcptest.Model
	url    string
	path   string
	header http.Header
}

func newRawClient(t *testing.T, provider mcptest.Provider, path string) *rawClient {
	mock := mcptest.NewModel(t)
	mock.Enforce(provider)
	mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.Ask(mcptest.ModelCall{Name: "f", Arguments: "{}"})
	})
	target, _ := url.JoinPath(mock.URL(), path)
	return &rawClient{t, mock, target, path, http.Header{"Anthropic-Version": {"2023-06-01"}}}
}

// expect posts a body. It requires an error that contains reason, or success if reason is "".
func (c *rawClient) expect(body, reason string) gjson.Result {
	c.t.Helper()
	if !json.Valid([]byte(body)) {
		c.t.Fatalf("invalid test body: %s", body)
	}
	request, _ := http.NewRequest(http.MethodPost, c.url, strings.NewReader(body))
	request.Header, request.Close = c.header, true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	got, _ := io.ReadAll(response.Body)
	if (response.StatusCode == http.StatusOK) != (reason == "") || !strings.Contains(string(got), reason) {
		c.t.Fatalf("got %d %s\nwant error %q for %s", response.StatusCode, got, reason, body)
	}
	return gjson.ParseBytes(got)
}

func (c *rawClient) body(history ...string) string {
	return fmt.Sprintf(map[string]string{
		chatPath:      `{"model":"m","tools":[{"type":"function","function":{"name":"f","parameters":{"type":"object"}}}],"messages":[%s]}`,
		responsesPath: `{"model":"m","include":["reasoning.encrypted_content"],"tools":[{"type":"function","name":"f"}],"input":[%s]}`,
		messagesPath:  `{"model":"m","max_tokens":99,"system":"be brief","tools":[{"name":"f","input_schema":{"type":"object"}}],"messages":[%s]}`,
	}[c.path], strings.Join(history, ","))
}

// step returns the model's call and its result, as a correct client would send them back.
func (c *rawClient) step(history ...string) string {
	c.t.Helper()
	got := c.expect(c.body(history...), "")
	switch c.path {
	case responsesPath:
		return fmt.Sprintf(`%s,%s,{"type":"function_call_output","call_id":%q,"output":"ok"}`,
			got.Get("output.0"), got.Get("output.1"), got.Get("output.1.call_id"))
	case messagesPath:
		return fmt.Sprintf(`{"role":"assistant","content":%s},{"role":"user","content":[{"type":"tool_result","tool_use_id":%q,"content":"ok"}]}`,
			got.Get("content"), got.Get("content.1.id"))
	default:
		message := got.Get("choices.0.message")
		return fmt.Sprintf(`%s,{"role":"tool","tool_call_id":%q,"content":"ok"}`,
			strings.Replace(message.Raw, `"refusal":null,`, "", 1), message.Get("tool_calls.0.id"))
	}
}

// Each case starts from a valid second-turn request and makes one change that breaks a rule of the provider.
func TestEnforce_RejectsBrokenRule(t *testing.T) {
	for _, c := range []struct {
		provider               mcptest.Provider
		path, from, to, reason string
	}{
		{mcptest.OpenAI, chatPath, `"m"`, `"m","max_tokens":9`, "max_completion_tokens"},
		{mcptest.OpenAI, chatPath, `"m"`, `"m","temperature":0`, "unsupported_value"},
		{mcptest.OpenAI, chatPath, `"m"`, `"m","thinking":{}`, "unknown_parameter"},
		{mcptest.OpenAI, chatPath, `"object"`, `"object","anyOf":[]`, "top level"},
		{mcptest.OpenAI, chatPath, `"call_`, `"` + strings.Repeat("c", 40), "string too long"},
		{mcptest.OpenAI, chatPath, `"ok"`, `null`, "got null"},
		{mcptest.Azure, chatPath, `"ok"`, imagePart, "only allowed for messages with role 'user'"},
		{mcptest.OpenAI, responsesPath, `"m"`, `"m","reasoning_effort":"low"`, "unknown_parameter"},
		{mcptest.OpenAI, responsesPath, `"m"`, `"m","temperature":0`, "unsupported_parameter"},
		{mcptest.OpenAI, responsesPath, `"m"`, `"m","max_output_tokens":5`, "below minimum"},
		{mcptest.OpenAI, responsesPath, `"encrypted_content"`, `"x"`, "not persisted"},
		{mcptest.OpenAI, responsesPath, `StAt`, `stat`, "invalid_encrypted_content"},
		{mcptest.OpenAI, responsesPath, `"summary":[],`, ``, ".summary"},
		{mcptest.OpenAI, responsesPath, `"reasoning"}`, `"reasoning"},` + userHi, "following item"},
		{mcptest.OpenAI, responsesPath, `"fc_0_`, `"fc_0_1`, "required 'reasoning' item"},
		{mcptest.OpenAI, responsesPath, `"fc_`, `"call_`, "begins with 'fc'"},
		{mcptest.OpenAI, responsesPath, `"ok"`, imagePart, "Invalid value"},
		{mcptest.OpenAI, responsesPath, `output","call_id":"`, `output","call_id":"x`, "must follow"},
		{mcptest.Anthropic, messagesPath, `be brief`, `be verbose`, "different conversation"},
		{mcptest.Anthropic, messagesPath, `"object"`, `"object","title":"t"`, "different conversation"},
		{mcptest.Anthropic, messagesPath, `"hi"`, `"hello"`, "different conversation"},
		{mcptest.Anthropic, messagesPath, `"hi"`, `[{"type":"text","text":"hi","cache_control":{"type":"ephemeral"}}]`, ""},
		{mcptest.Anthropic, messagesPath, `StAt`, `stat`, "Invalid `signature`"},
		{mcptest.Anthropic, messagesPath, `check. `, `check.`, "cannot be modified"},
		{mcptest.Anthropic, messagesPath, `"signature"`, `"cache_control":{},"signature"`, "Extra inputs"},
		{mcptest.Anthropic, messagesPath, `"m"`, `"m","thinking":{"type":"enabled"}`, "adaptive"},
		{mcptest.Anthropic, messagesPath, `"m"`, `"m","temperature":0`, "deprecated"},
		{mcptest.Anthropic, messagesPath, `"object"`, `"object","properties":{"p":{"items":[{},{}]}}`, "draft 2020-12"},
		{mcptest.Anthropic, messagesPath, `"ok"`, `[{"type":"image","source":{"media_type":"image/png","data":"AAAA"}}]`, "does not match"},
		{mcptest.Gemini, chatPath, `extra_content`, `x`, `[{"error":{"code":400,"message":"Function call is missing`},
		{mcptest.Gemini, chatPath, `StAt`, `stat`, "Corrupted"},
		{mcptest.Gemini, chatPath, `"m"`, `"m","store":false`, "Cannot find field"},
		{mcptest.Gemini, chatPath, `"ok"`, imagePart, "content part type"},
		{mcptest.DeepSeek, chatPath, `reasoning_content`, `reasoning`, "must be passed back"},
		{mcptest.DeepSeek, chatPath, `"hi"`, imagePart, "unknown variant"},
		{mcptest.OpenRouter, chatPath, `reasoning_details`, `x`, `"raw":"Gemini models require`},
		{mcptest.OpenRouter, chatPath, `StAt`, `stat`, "to be preserved"},
		{mcptest.Mistral, chatPath, `"ok"}`, `"ok"},` + userHi, "Unexpected role 'user' after role 'tool'"},
		{mcptest.Mistral, chatPath, `"ok"}`, `"ok"},{"role":"assistant","content":""},` + userHi, "either content or tool_calls"},
		{mcptest.Mistral, chatPath, `id":"`, `id":"call_`, "length of 9"},
		{mcptest.Mistral, chatPath, `"m"`, `"m","max_completion_tokens":9`, `["body","max_completion_tokens"]`},
		{mcptest.Mistral, chatPath, `"assistant"`, `"assistant","reasoning_content":""`, "extra_forbidden"},
		{mcptest.XAI, chatPath, `"m"`, `"m","reasoning_effort":"low"`, "reasoningEffort"},
		{mcptest.VLLM, chatPath, `"hi"`, imagePart, "not a multimodal model"},
	} {
		t.Run(string(c.provider)+"/"+c.reason, func(t *testing.T) {
			client := newRawClient(t, c.provider, c.path)
			valid := client.body(userHi, client.step(userHi))
			client.expect(valid, "")
			client.expect(strings.ReplaceAll(valid, c.from, c.to), c.reason)
		})
	}
}

func TestEnforce_RejectionConsumesNoAnswer(t *testing.T) {
	c := newRawClient(t, mcptest.OpenAIResponses, chatPath)
	c.mock.AnswerWith(nil)
	c.mock.Play(mcptest.Say("only answer"))
	c.expect(c.body(userHi), "use /v1/responses")
	c.expect(`{"model":"m","messages":[`+userHi+`]}`, "")
	if log := c.mock.Requests(); log[0].Rejected == "" || log[1].Rejected != "" {
		t.Errorf("Rejected = %q, %q; want only the first", log[0].Rejected, log[1].Rejected)
	}
}

func TestEnforce_RejectsAnotherEndpointsState(t *testing.T) {
	first, second := newRawClient(t, mcptest.DeepSeek, chatPath), newRawClient(t, mcptest.DeepSeek, chatPath)
	second.expect(first.body(userHi, first.step(userHi)), "did not issue")
}

func TestEnforce_AzureRequiresKeyHeaderAndVersion(t *testing.T) {
	c := newRawClient(t, mcptest.Azure, chatPath)
	c.mock.RequireKey("k")
	c.header = http.Header{"Authorization": {"Bearer k"}}
	c.expect(c.body(userHi), "Incorrect API key")
	c.header = http.Header{"Api-Key": {"k"}}
	c.expect(c.body(userHi), "")
	c.url, _, _ = strings.Cut(c.url, "?")
	c.expect(c.body(userHi), "Unknown request URL")
}

func TestEnforce_RejectsGapInThinkingBlocks(t *testing.T) {
	c := newRawClient(t, mcptest.Anthropic, messagesPath)
	one := c.step(userHi)
	two := c.step(userHi, one)
	three := c.step(userHi, one, two)
	strip := func(step string) string { return strings.Replace(step, gjson.Get(step, "content.0").Raw+",", "", 1) }
	c.expect(c.body(userHi, strip(one), two, three), "")
	c.expect(c.body(userHi, one, two, strip(three)), "")
	gap := c.body(userHi, one, strip(two), three)
	c.expect(gap, "different conversation")

	gap = `{"thinking":{"type":"adaptive","block_binding":{"prefix_mismatch_behavior":"drop_block"}},` + gap[1:]
	c.expect(gap, "Extra inputs")
	c.header.Set("Anthropic-Beta", "thinking-binding-controls-2026-08-01")
	c.expect(gap, "")
	if log := c.mock.Requests(); log[len(log)-1].Reasoning != 1 {
		t.Errorf("Reasoning = %d, want 1: the block after the gap is dropped", log[len(log)-1].Reasoning)
	}
}

func TestSetContextWindow_ReturnsProvidersError(t *testing.T) {
	for provider, c := range map[mcptest.Provider]struct{ path, reason string }{
		mcptest.OpenAI:          {chatPath, "limit of 50 tokens. Your messages resulted in 107 tokens"},
		mcptest.OpenAIResponses: {responsesPath, "exceeds the context window"},
		mcptest.Azure:           {chatPath, "context_length_exceeded"},
		mcptest.Anthropic:       {messagesPath, "prompt is too long: 112 tokens"},
		mcptest.Gemini:          {chatPath, `(107) exceeds the maximum number of tokens allowed (50)."`},
		mcptest.DeepSeek:        {chatPath, "(107 in the messages, 0 in the completion)"},
		mcptest.OpenRouter:      {chatPath, "you requested about 107 tokens"},
		mcptest.Mistral:         {chatPath, "too large for model with 50 maximum"},
		mcptest.XAI:             {chatPath, "maximum prompt length is 50"},
		mcptest.VLLM:            {chatPath, "maximum context length is 50"},
	} {
		t.Run(string(provider), func(t *testing.T) {
			client := newRawClient(t, provider, c.path)
			client.mock.SetContextWindow(50)
			client.expect(client.body(userHi), "")
			client.expect(client.body(`{"role":"user","content":"`+strings.Repeat("x", 300)+`"}`), c.reason)
		})
	}
}

// OpenAI pairs calls and outputs by ID, and LiteLLM sends a turn's text between them.
func TestResponses_AcceptsTextAfterCalls(t *testing.T) {
	c := newRawClient(t, mcptest.OpenAIResponses, responsesPath)
	const text = `{"type":"message","role":"assistant","content":[{"type":"output_text","text":"Looking."}]}`
	call, output, _ := strings.Cut(c.step(userHi), `,{"type":"function_call_output"`)
	c.expect(c.body(userHi, call, text, `{"type":"function_call_output"`+output), "")
	if turn := c.mock.Requests()[1].Messages[1]; turn.Content != "Looking." || len(turn.ToolCalls) != 1 {
		t.Errorf("the turn is %+v", turn)
	}
	c.expect(c.body(userHi, call, text), "no result")
}
