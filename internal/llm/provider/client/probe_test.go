package client_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

func TestGenerate_StopsProbeAtFirstOutputOfAnyKind(t *testing.T) {
	for _, test := range []struct{ api, event string }{
		{chat, `{"choices":[{"delta":{"reasoning_content":"Hm"}}]}`},
		{chat, `{"choices":[{"delta":{"tool_calls":[{"index":0,"id":"c","function":{"name":"f"}}]}}]}`},
		{claude, `{"type":"content_block_start","index":0,"content_block":{"type":"thinking","thinking":""}}`},
		{responses, `{"type":"response.output_item.added","output_index":0,"item":{"type":"reasoning"}}`},
	} {
		s := serve(t, test.api, func(w http.ResponseWriter, r *http.Request, _ string) bool {
			fmt.Fprintf(w, "data: %s\n\n", test.event)
			w.(http.Flusher).Flush()
			<-r.Context().Done() // the response ends only if the client closes it
			return true
		})
		response, err := s.Generate(t.Context(), withExtras(conversation(), provider.Extras{Purpose: provider.Probe}), nil)
		if err != nil || response.Cut == "" || len(s.received()) != 1 {
			t.Errorf("%s: %+v, %v", test.event, response, err)
		}
	}
}

// The client could guess at simpler schemas and at leaving out the image or the cache markers.
func TestGenerate_GuessesNothingDuringAnOutage(t *testing.T) {
	for api := range replies {
		for length := 1; length <= 6; length++ {
			remaining := length
			s := serve(t, api, func(w http.ResponseWriter, r *http.Request, body string) bool {
				remaining--
				return remaining >= 0 && rejects("", "Try later")(w, r, body)
			})
			request := withTools(`{"pattern":"^a$"}`, 3)
			request.Model = "claude"
			request.Messages[2].Parts = []model.Part{image("one")}
			for range length + 1 {
				_, _ = s.Generate(t.Context(), withExtras(request, provider.Extras{Purpose: provider.FirstTry}), nil)
			}
			for _, body := range s.received() {
				if body != s.received()[0] && !strings.Contains(body, provider.ProbeText) {
					t.Fatalf("%s, %d failures: the request became %s", api, length, body)
				}
			}
		}
	}
}

func TestGenerate_GuessesAfterConfirmedRejection(t *testing.T) {
	for _, trigger := range []string{`"pattern"`, "cache_control"} { // the second is in the probe too
		s, request := serve(t, chat, rejects(trigger, "Bad request")), withTools(`{"pattern":"^a$"}`, 3)
		request.Model = "claude"
		if _, err := s.Generate(t.Context(), withExtras(request, provider.Extras{Purpose: provider.FirstTry}), nil); err != nil {
			t.Errorf("%s: %v", trigger, err)
		}
		s.generate(t, request, 1)
	}
}

func TestResponses_DropsReasoningOfAnotherResourceOnce(t *testing.T) {
	const message = "The requested item was created under a different Azure OpenAI resource. Use the same resource that created the item to access it."
	s, request := serve(t, responses, rejects(`"state-1"`, message)), conversation()
	request.ReasoningEffort = "high"
	s.turn(t, &request, 1, "")
	s.turn(t, &request, 2, "")
	s.turn(t, &request, 1, "state-3")
	wantJSON(t, s.received()[3], "reasoning.effort", `"high"`)
}

// DeepSeek thinks unless thinking is disabled, and rejects an effort beside that.
func TestMessages_DisablesThinkingThatNeedsMissingBlocks(t *testing.T) {
	s := serve(t, claude, func(w http.ResponseWriter, r *http.Request, body string) bool {
		return rejects(`!"disabled"`, "The `content[].thinking` in the thinking mode must be passed back to the API.")(w, r, body) ||
			rejects(`"effort"`, "thinking options type cannot be disabled when reasoning_effort is set")(w, r, body)
	})
	request := conversation()
	for _, request.ReasoningEffort = range []string{"", "high"} {
		if response, _ := s.generate(t, request, 2); len(response.Warnings) != 1 {
			t.Errorf("warnings %q", response.Warnings)
		}
	}

	request.ExtraBody = json.RawMessage(`{"thinking":{"type":"enabled"}}`)
	before := len(s.received())
	if _, err := s.Generate(t.Context(), request, nil); err == nil {
		t.Error("the thinking of extra_body was overridden")
	}
	for _, body := range s.received()[before:] {
		if gjson.Get(body, "thinking.type").Str != "enabled" {
			t.Errorf("sent %s", body)
		}
	}
}
