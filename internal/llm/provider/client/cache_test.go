package client_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/model"
)

func oneHour(o *openai.Options) { o.CacheTTL = time.Hour }

// claudeRequest ends with a tool result.
func claudeRequest() model.Request {
	request := conversation()
	request.Model, request.System, request.Messages = "anthropic/claude-sonnet-4.5", "rules", request.Messages[:3]
	return request
}

func TestCache_MarksSystemPromptAndLastTwoRequests(t *testing.T) {
	for api, paths := range map[string][]string{
		chat:      {"messages.0.content.0", "messages.1.content.0", "messages.3.content.0"},
		claude:    {"system.0", "messages.0.content.0", "messages.2.content.0"},
		responses: {"@this"},
	} {
		for ttl, want := range map[time.Duration]string{0: `{"type":"ephemeral"}`, time.Hour: `{"type":"ephemeral","ttl":"1h"}`} {
			_, body := serve(t, api, nil, func(o *openai.Options) { o.CacheTTL = ttl }).generate(t, claudeRequest(), 1)
			for _, path := range paths {
				wantJSON(t, body, path+".cache_control", want)
			}
			if n := strings.Count(body, "cache_control"); n != len(paths) {
				t.Errorf("%s has %d markers: %s", api, n, body)
			}
		}
	}
}

func TestCache_OptionOverridesModelID(t *testing.T) {
	for _, c := range []struct {
		api, id string
		option  *bool
		want    bool
	}{
		{chat, "gpt-5", nil, false}, {responses, "gpt-5", nil, false}, {claude, "alias", nil, true},
		{chat, "google/gemini-4", new(true), false}, {responses, "~google/gemini-pro-latest", new(true), false},
		{chat, "openrouter/google/gemini-4", new(true), false}, {claude, "google/gemini-4", nil, false},
		{chat, "gemini-4", new(true), true}, {chat, "google/claude-opus-5", nil, true}, {chat, "not-google/m", new(true), true},
		{chat, "alias", new(true), true}, {chat, "claude-opus-5", new(false), false}, {claude, "claude-opus-5", new(false), false},
	} {
		request := claudeRequest()
		request.Model = c.id
		_, body := serve(t, c.api, nil, func(o *openai.Options) { o.CacheMarkers = c.option }).generate(t, request, 1)
		if strings.Contains(body, "cache_control") != c.want {
			t.Errorf("%+v: %s", c, body)
		}
	}
}

func TestCache_AdaptsToRejectedMarkers(t *testing.T) {
	for _, c := range []struct{ api, trigger, message, path, want string }{
		{claude, `"ttl"`, "system.0.cache_control.ephemeral.ttl: Extra inputs are not permitted", "system.0.cache_control", `{"type":"ephemeral"}`},
		{claude, "cache_control", "system.0.cache_control: Extra inputs are not permitted", "system.0.cache_control", ""},
		{chat, `"result","cache_control"`, "cache_control may not be specified within `tool_result.content`", "messages.3.[content,cache_control.ttl]", `["result","1h"]`},
		{chat, "cache_control", "Bad request", "messages.0.content", `"rules"`},
		{responses, "cache_control", "Unknown parameter: 'cache_control'.", "cache_control", ""},
	} {
		s := serve(t, c.api, rejects(c.trigger, c.message), oneHour)
		for _, requests := range []int{2, 1} {
			_, body := s.generate(t, claudeRequest(), requests)
			wantJSON(t, body, c.path, c.want)
		}
	}
}

func TestCache_ReportsOneHourWrites(t *testing.T) {
	const (
		chatReply   = `{"choices":[{"delta":{"content":"ok"},"finish_reason":"stop"}],"usage":{"prompt_tokens":99,"prompt_tokens_details":{"cache_write_tokens":90%s}}}`
		claudeReply = `{"type":"message","content":[{"type":"text","text":"ok"}],"stop_reason":"end_turn","usage":{"cache_creation_input_tokens":90%s}}`
	)
	for _, c := range []struct {
		api, reply, details string
		ttl                 time.Duration
		want                int64
	}{
		{chat, chatReply, "", time.Hour, 90},
		{chat, chatReply, "", 0, 0},
		{chat, chatReply, `,"cache_creation_token_details":{"ephemeral_1h_input_tokens":30}`, time.Hour, 30},
		{claude, claudeReply, `,"cache_creation":{"ephemeral_1h_input_tokens":40}`, time.Hour, 40},
		{claude, claudeReply, `,"cache_creation":{"ephemeral_1h_input_tokens":0}`, time.Hour, 0},
	} {
		s := serve(t, c.api, streamsOnce(fmt.Sprintf(c.reply, c.details)), func(o *openai.Options) { o.CacheTTL = c.ttl })
		response, _ := s.generate(t, claudeRequest(), 1)
		if got := response.Usage.CacheWrite1h; (got == nil) != (c.want == 0) || got != nil && *got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestCache_RejectsUnsupportedLifetime(t *testing.T) {
	_, err := openai.New(openai.Options{BaseURL: "http://127.0.0.1:1", Client: &http.Client{}, CacheTTL: time.Minute})
	if err == nil || !strings.Contains(err.Error(), "5m or 1h") {
		t.Errorf("error %v", err)
	}
}
