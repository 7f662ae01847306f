package client_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// counted holds complete responses with a number of input and output tokens.
var counted = map[string]string{
	chat:      `{"choices":[{"delta":{"content":"ABC"},"finish_reason":"stop"}],"usage":{"prompt_tokens":%d,"completion_tokens":%d}}`,
	claude:    `{"type":"message","content":[{"type":"text","text":"ABC"}],"stop_reason":"end_turn","usage":{"input_tokens":%d,"output_tokens":%d}}`,
	responses: `{"status":"completed","output":[{"type":"message","content":[{"text":"ABC"}]}],"usage":{"input_tokens":%d,"output_tokens":%d}}`,
}

func TestGenerate_TreatsOutputAtLimitAsCut(t *testing.T) {
	for api, reply := range counted {
		for output, want := range map[int]string{2: "", 3: provider.CutLength, 4: ""} {
			request := conversation()
			request.MaxOutputTokens = 3
			if response, _ := serve(t, api, streamsOnce(fmt.Sprintf(reply, 9, output))).generate(t, request, 1); response.Cut != want {
				t.Errorf("%s, %d tokens: cut %q", api, output, response.Cut)
			}
		}
	}
}

func TestGenerate_WarnsOfTruncatedPrompt(t *testing.T) {
	for api, reply := range counted {
		for _, c := range []struct {
			text             string
			tokens, warnings int
		}{{"Be very brief. ", 1024, 1}, {"Be very brief. ", 5600, 0}, {"Be very brief. ", 0, 0}, {"a |-----------", 1024, 0}} {
			request := conversation()
			request.System = strings.Repeat(c.text, 1400)
			if response, _ := serve(t, api, streamsOnce(fmt.Sprintf(reply, c.tokens, 3))).generate(t, request, 1); len(response.Warnings) != c.warnings {
				t.Errorf("%s, %+v: %q", api, c, response.Warnings)
			}
		}
	}
}

func TestGenerate_ReportsRefusalWithReason(t *testing.T) {
	for _, c := range []struct {
		api, event, reason string
		cut                bool
	}{
		{chat, `{"choices":[{"delta":{"refusal":"I will not."},"finish_reason":"stop"}]}`, "I will not.", false},
		{chat, `{"choices":[{"finish_reason":"content_filter: RECITATION"}]}`, "RECITATION", true},
		{responses, `{"output":[{"type":"message","content":[{"type":"refusal","refusal":"I will not."}]}]}`, "I will not.", false},
		{responses, `{"status":"incomplete","incomplete_details":{"reason":"content_filter"},"output":[]}`, "content filter", true},
		{claude, `{"type":"message_delta","delta":{"stop_reason":"refusal","stop_details":{"category":"bio","explanation":"No."}}}`, "bio: No", true},
		{claude, `{"type":"message","stop_reason":"refusal","stop_details":null}`, "declined", true},
	} {
		response, _ := serve(t, c.api, streamsOnce(c.event)).generate(t, conversation(), 1)
		if !strings.Contains(response.Refusal, c.reason) || (response.Cut != "") != c.cut {
			t.Errorf("%s: refusal %q, cut %q", c.event, response.Refusal, response.Cut)
		}
	}
}

func TestGenerate_ContinuesPausedResponse(t *testing.T) {
	for api, reply := range map[string]string{
		chat:      strings.Replace(counted[chat], `"stop"`, `"stop","native_finish_reason":"pause_turn"`, 1),
		claude:    strings.Replace(counted[claude], "end_turn", "pause_turn", 1),
		responses: strings.Replace(counted[responses], `"completed"`, `"incomplete","incomplete_details":{"reason":"pause_turn"}`, 1),
	} {
		reply = fmt.Sprintf(reply, 9, 3)
		pause, broken := streamsOnce(reply), streamsOnce(firstDelta[api])
		s := serve(t, api, func(w http.ResponseWriter, r *http.Request, body string) bool {
			return pause(w, r, body) || broken(w, r, body)
		})
		request, shown := conversation(), ""
		request.OnReset = func() { shown = "" }
		response, err := s.Generate(t.Context(), request, func(text string) { shown += text })
		if err != nil || response.Text != "ABCok" || shown != "ABCok" || response.Cut != "" || response.ExtraUsage.Tokens() != 12 ||
			!strings.Contains(s.received()[2], "ABC") {
			t.Errorf("%s: shown %q, response %+v, error %v", api, shown, response, err)
		}

		s = serve(t, api, func(w http.ResponseWriter, r *http.Request, body string) bool { return streamsOnce(reply)(w, r, body) })
		if response, _ := s.generate(t, conversation(), 9); !strings.Contains(response.Cut, "paused") {
			t.Errorf("%s: endless pauses ended with %+v", api, response)
		}
	}
}

func TestGenerate_SendsHostedToolBlocksOnlyToContinue(t *testing.T) {
	s, request := serve(t, claude, streamsOnce(
		`{"type":"content_block_start","index":0,"content_block":{"type":"server_tool_use","id":"s","name":"web_search","input":{}}}`,
		`{"type":"content_block_delta","index":0,"delta":{"type":"input_json_delta","partial_json":"{\"q\":1}"}}`,
		`{"type":"message_delta","delta":{"stop_reason":"pause_turn"}}`)), conversation()
	response, body := s.generate(t, request, 2)
	wantJSON(t, body, "messages.3.content", `[{"id":"s","input":{"q":1},"name":"web_search","type":"server_tool_use"}]`)
	follow(&request, response)
	_, body = s.generate(t, request, 1)
	wantJSON(t, body, "messages.3.content.#.type", `["thinking","text"]`)
}

func TestGenerate_ResendsMessagesInAcceptedForm(t *testing.T) {
	const both = "Assistant message must have either content or tool_calls, but not both."
	type rule struct{ api, trigger, message, want string }
	rules := []rule{
		{chat, "Let me look", "Unprocessable Entity", `"content":null`},
		{chat, `!foreign","name"`, "function_response.name: Name cannot be empty.", `"tool_call_id":"toolu_foreign","name":"f"`},
		{chat, `"content":null`, "invalid message content type: <nil>", `"assistant","content":""`},
	}
	for api := range replies {
		rules = append(rules,
			rule{api, "Let me look", both, `"name":"f"`},
			rule{api, "!(empty)", "Tool message content must not be empty", "(empty)"},
			rule{api, "!I have received", "Conversation roles must alternate user/assistant", "more"},
			rule{api, "!I have received", "System role not supported", "rules"})
	}
	for _, c := range rules {
		s, request := serve(t, c.api, rejects(c.trigger, c.message)), conversation()
		request.System, request.Messages[2].Text = "rules", ""
		if c.trigger == "Let me look" {
			request.Messages[1].Text = "Let me look."
		}
		for _, requests := range []int{2, 1} {
			if _, body := s.generate(t, request, requests); !strings.Contains(body, c.want) {
				t.Errorf("%s: sent %s", c.message, body)
			}
		}
		if request.Messages[0].Role != model.RoleUser || request.Messages[2].Text != "" {
			t.Errorf("%s: the caller's messages changed", c.message)
		}
	}
}
