package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/model"
)

// pausesAfter sends events, is silent for pause, and then lets the server send its usual reply.
func pausesAfter(pause time.Duration, events ...string) interceptor {
	return func(w http.ResponseWriter, r *http.Request, body string) bool {
		streamsOnce(events...)(w, r, body)
		w.(http.Flusher).Flush()
		select {
		case <-time.After(pause):
			return false
		case <-r.Context().Done():
			return true
		}
	}
}

func TestGenerate_AllowsSilenceOnlyWhereItIsNormal(t *testing.T) {
	const toolUse = `{"type":"content_block_start","index":1,"content_block":{"type":"tool_use","id":"c","name":"f"}}`
	for name, c := range map[string]struct {
		api, model  string
		tools       bool
		events      []string
		idle, limit time.Duration
	}{
		"Claude's arguments":    {claude, "claude-x", true, []string{firstDelta[claude], toolUse}, 0, 6 * time.Minute},
		"Claude between blocks": {claude, "claude-x", true, []string{firstDelta[claude], `{"type":"content_block_stop"}`}, 0, 6 * time.Minute},
		"Claude's thinking":     {claude, "claude-x", false, []string{`{"type":"content_block_start","content_block":{"type":"thinking"}}`}, 0, 6 * time.Minute},
		"Claude's text":         {claude, "claude-x", true, []string{firstDelta[claude]}, 0, time.Minute},
		"Ollama's hidden call":  {claude, "qwen", true, []string{firstDelta[claude]}, 0, 6 * time.Minute},
		"chat call":             {chat, "m", true, []string{firstDelta[chat]}, 0, 6 * time.Minute},
		"chat reasoning":        {chat, "m", false, []string{`{"choices":[],"prompt_filter_results":[]}`}, 0, 6 * time.Minute},
		"chat text":             {chat, "m", false, []string{firstDelta[chat]}, 0, time.Minute},
		"Responses call":        {responses, "m", true, []string{firstDelta[responses]}, 0, 6 * time.Minute},
		"Responses text":        {responses, "m", false, []string{firstDelta[responses]}, 0, 5 * time.Minute},
		"configured timeout":    {claude, "claude-x", true, []string{toolUse}, 20 * time.Second, 20 * time.Second},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			request := conversation()
			if request.Model, request.Attempts = c.model, 1; c.tools {
				request.Tools = []model.Tool{{Name: "f"}}
			}
			idle := func(o *openai.Options) { o.Idle = c.idle }
			if _, err := serve(t, c.api, pausesAfter(c.limit-time.Second, c.events...), idle).Generate(t.Context(), request, nil); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			_, err := serve(t, c.api, pausesAfter(c.limit+time.Second, c.events...), idle).Generate(t.Context(), request, nil)
			if !strings.Contains(fmt.Sprint(err), "sent nothing for "+c.limit.String()) {
				t.Errorf("%s: got %v, want a timeout after %s", name, err, c.limit)
			}
		})
	}
}

const (
	failedWithoutReason = `{"type":"response.failed","response":{"status":"failed","error":null,"output":[]}}`
	rateLimitEvent      = `{"type":"error","error":{"type":"too_many_requests","code":"rate_limit_exceeded","message":"Slow down."}}`
)

func TestGenerate_WaitsAsErrorInStreamRequests(t *testing.T) {
	type test struct {
		api, header string
		events      []string
	}
	tests := []test{
		{responses, "40", []string{failedWithoutReason, rateLimitEvent}},
		{responses, "40", []string{failedWithoutReason}},
		{responses, "", []string{failedWithoutReason, `{"type":"error","error":{"headers":{"retry-after-ms":"40000"}}}`}},
		{responses, "", []string{`{"type":"response.failed","response":{"error":{"message":"Please try again in 0m40s."}}}`, rateLimitEvent}},
		{chat, "", []string{`{"choices":[{"finish_reason":"error"}]}`, `{"error":{"message":"Try again in 40s"}}`, "[DONE]"}},
	}
	for api := range replies {
		tests = append(tests, test{api, "40", []string{rateLimitEvent}},
			test{api, "", []string{`{"error":{"code":"429","message":"Please retry after 40 seconds."}}`}})
	}
	for _, c := range tests {
		nettest.Virtual(t, func(t testing.TB) {
			fail, started := streamsOnce(c.events...), time.Now()
			serve(t, c.api, func(w http.ResponseWriter, r *http.Request, body string) bool {
				w.Header().Set("Retry-After", c.header)
				return fail(w, r, body)
			}).generate(t, conversation(), 2)
			if waited := time.Since(started); waited < 40*time.Second || waited > 41*time.Second {
				t.Errorf("%v: waited %s, want 40s", c, waited)
			}
		})
	}
}

// The server leaves the stream open.
func TestGenerate_ReportsErrorThatFollowsFailure(t *testing.T) {
	for want, events := range map[string][]string{
		"Slow down":           {failedWithoutReason, rateLimitEvent},
		"finish reason error": {failedWithoutReason},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			started := time.Now()
			_, err := serve(t, responses, func(w http.ResponseWriter, r *http.Request, body string) bool {
				w.Header().Set("Retry-After", "300")
				return pausesAfter(time.Hour, events...)(w, r, body)
			}).Generate(t.Context(), conversation(), nil)
			outage, ok := errors.AsType[*model.Unavailable](err)
			if !ok || outage.RetryAfter != 5*time.Minute || !strings.Contains(err.Error(), want) || time.Since(started) > 2*time.Second {
				t.Errorf("got %v after %s, want an outage with %q", err, time.Since(started), want)
			}
		})
	}
}

func TestGenerate_AcceptsAWholeDocumentWhoseResponseStaysOpen(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		staysOpen := func(w http.ResponseWriter, r *http.Request, _ string) bool {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"choices":[{"message":{"content":"Hi"},"finish_reason":"stop"}]}`)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return true
		}
		start := time.Now()
		response, err := serve(t, chat, staysOpen).Generate(t.Context(), conversation(), nil)
		if err != nil || response.Text != "Hi" || time.Since(start) > time.Second {
			t.Errorf("after %s, got %q and the error %v", time.Since(start), response.Text, err)
		}
	})
}
