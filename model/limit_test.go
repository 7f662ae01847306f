package model_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/model"
)

// generateFrom sends one request to a client of api, whose endpoint responds with write.
func generateFrom(t *testing.T, api, mediaType string, write func(io.Writer)) (model.Response, error) {
	t.Helper()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Content-Type", mediaType)
		write(w)
	}))
	defer server.Close()
	options := endpoint.Options{BaseURL: server.URL, Client: server.Client()}
	var port model.Port
	var err error
	switch api {
	case "chat":
		port, err = openai.New(options)
	case "responses":
		port, err = openai.NewResponses(options)
	default:
		port, err = anthropic.New(options)
	}
	if err != nil {
		t.Fatal(err)
	}
	request := model.Request{Model: "m", Messages: []model.Message{{Role: model.RoleUser, Text: "hi"}}, OnReset: func() {}}
	response, err := port.Generate(t.Context(), request, func(string) {})
	if requests.Load() != 1 {
		t.Errorf("sent %d requests, want 1", requests.Load())
	}
	return response, err
}

func wantTooLarge(t *testing.T, err error, limit string) {
	t.Helper()
	_, outage := errors.AsType[*model.Unavailable](err)
	if failure.KindOf(err) != failure.KindModelError || outage || !strings.Contains(err.Error(), "too large (over "+limit) {
		t.Errorf("error = %v (outage: %t), want a final error about the limit of %s", err, outage, limit)
	}
}

func TestGenerate_FailsEndlessStream(t *testing.T) {
	testenv.Heavy(t, "computes for a long time")
	const chat, block = `{"choices":[{"delta":%s}]}`, `{"type":"content_block_start","index":0,"content_block":{"type":%q}}`
	const delta = `{"type":"content_block_delta","index":0,"delta":{"type":%q,%q:"DATA"}}`
	for name, c := range map[string]struct{ first, repeated string }{
		"chat/text":           {"", fmt.Sprintf(chat, `{"content":"DATA"}`)},
		"chat/reasoning":      {"", fmt.Sprintf(chat, `{"reasoning_content":"DATA"}`)},
		"chat/details":        {"", fmt.Sprintf(chat, `{"reasoning_details":[{"type":"reasoning.text","text":"DATA"}]}`)},
		"chat/arguments":      {"", fmt.Sprintf(chat, `{"tool_calls":[{"index":0,"function":{"arguments":"DATA"}}]}`)},
		"chat/calls":          {"", fmt.Sprintf(chat, `{"tool_calls":[{"index":INDEX,"function":{"name":"f"}}]}`)},
		"responses/text":      {"", `{"type":"response.output_text.delta","delta":"DATA"}`},
		"responses/reasoning": {"", `{"type":"response.reasoning_text.delta","delta":"DATA"}`},
		"responses/arguments": {"", `{"type":"response.function_call_arguments.delta","delta":"DATA"}`},
		"responses/items":     {"", `{"type":"response.output_item.done","output_index":INDEX,"item":{"type":"reasoning","encrypted_content":"DATA"}}`},
		"responses/calls":     {"", `{"type":"response.function_call_arguments.delta","output_index":INDEX}`},
		"messages/text":       {"", fmt.Sprintf(delta, "text_delta", "text")},
		"messages/reasoning":  {fmt.Sprintf(block, "thinking"), fmt.Sprintf(delta, "thinking_delta", "thinking")},
		"messages/arguments":  {fmt.Sprintf(block, "tool_use"), fmt.Sprintf(delta, "input_json_delta", "partial_json")},
		"messages/calls":      {"", fmt.Sprintf(block, "tool_use")},
	} {
		t.Run(name, func(t *testing.T) {
			api, _, _ := strings.Cut(name, "/")
			event := "data: " + strings.Replace(c.repeated, "DATA", strings.Repeat("x", 64<<10), 1) + "\n\n"
			_, err := generateFrom(t, api, "text/event-stream", func(w io.Writer) {
				_, err := io.WriteString(w, "data: "+c.first+"\n\n")
				// The stream does end, so that a failing test does not exhaust memory.
				for i := 0; err == nil && i < 200_000 && i*len(event) < 48<<20; i++ {
					_, err = io.WriteString(w, strings.Replace(event, "INDEX", strconv.Itoa(i), 1))
				}
			})
			wantTooLarge(t, err, "32 MiB")
		})
	}
}

func TestGenerate_FailsOversizedJSONResponse(t *testing.T) {
	testenv.Heavy(t, "computes for a long time")
	_, err := generateFrom(t, "chat", "application/json", func(w io.Writer) {
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"`+strings.Repeat("x", 32<<20)+`"}}]}`)
	})
	wantTooLarge(t, err, "32 MiB")
}

func TestGenerate_FailsEndlessKeepAlives(t *testing.T) {
	testenv.Heavy(t, "reads 512 MiB")
	_, err := generateFrom(t, "chat", "text/event-stream", func(w io.Writer) {
		comment := []byte(":" + strings.Repeat("x", 64<<10) + "\n\n")
		for range 9000 {
			if _, err := w.Write(comment); err != nil {
				return
			}
		}
	})
	wantTooLarge(t, err, "512 MiB")
}

func TestGenerate_SizeLimitExcludesEventFraming(t *testing.T) {
	testenv.Heavy(t, "computes for a long time")
	const events = 640
	for api, c := range map[string]struct{ repeated, last string }{
		"chat":      {`{"id":"DATA","choices":[{"delta":{"content":"a"}}]}`, `{"choices":[{"finish_reason":"stop"}]}`},
		"responses": {`{"type":"response.output_text.delta","obfuscation":"DATA","delta":"a"}`, `{"type":"response.completed"}`},
		"messages":  {`{"type":"content_block_delta","delta":{"type":"text_delta","text":"a"}SPACE}`, `{"type":"message_delta","delta":{"stop_reason":"end_turn"}}`},
	} {
		event := strings.NewReplacer("DATA", strings.Repeat("x", 64<<10), "SPACE", strings.Repeat(" ", 64<<10)).Replace(c.repeated)
		response, err := generateFrom(t, api, "text/event-stream", func(w io.Writer) {
			for range events {
				_, _ = io.WriteString(w, "data: "+event+"\n\n")
			}
			_, _ = io.WriteString(w, "data: "+c.last+"\n\n")
		})
		if err != nil || len(response.Text) != events {
			t.Errorf("%s: got %d bytes of text and error %v, want %d bytes", api, len(response.Text), err, events)
		}
	}
}
