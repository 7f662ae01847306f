package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

var firstDelta = map[string]string{
	chat:      `{"choices":[{"delta":{"content":"half"}}]}`,
	claude:    `{"type":"content_block_delta","delta":{"type":"text_delta","text":"half"}}`,
	responses: `{"type":"response.output_text.delta","delta":"half"}`,
}

func TestGenerate_ResetsTextAndRetries(t *testing.T) {
	for _, test := range []struct {
		api, event string
		outage     bool
	}{
		{chat, `{"choices":[{"finish_reason":"insufficient_system_resource"}]}`, true},
		{chat, `{"choices":[{"finish_reason":"stop","native_finish_reason":"MALFORMED_FUNCTION_CALL"}]}`, false},
		{chat, `{"error":{"code":"tool_use_failed","status_code":400}}`, false},
		{claude, `{"type":"error","error":{"type":"overloaded_error"}}`, true},
		{claude, `{"type":"message_delta","delta":{"stop_reason":"schema_enforcement_failed"}}`, false},
		{chat, `{"choices":[{"finish_reason":"tool_calls","native_finish_reason":"schema_enforcement_failed"}]}`, false},
		{responses, `{"type":"response.failed","response":{"error":{"code":"server_error"}}}`, true},
		{responses, `[DONE]`, true},
	} {
		for _, attempts := range []int{0, 1} {
			s, request, shown := serve(t, test.api, streamsOnce(firstDelta[test.api], test.event)), conversation(), ""
			request.Attempts, request.OnReset = attempts, func() { shown += "|" }
			response, err := s.Generate(t.Context(), request, func(text string) { shown += text })
			_, unavailable := errors.AsType[*model.Unavailable](err)
			if unavailable != (test.outage && attempts == 1) || !unavailable && (shown != "half|ok" || response.Text != "ok") {
				t.Errorf("%s, %d attempts: shown %q, error %v", test.event, attempts, shown, err)
			}
		}
	}
}

func TestGenerate_ReportsOverflowInStream(t *testing.T) {
	for api, event := range map[string]string{
		chat:      `{"object":"error","message":"maximum context length is 10 tokens","code":400}`,
		claude:    `{"type":"message_delta","delta":{"stop_reason":"model_context_window_exceeded"}}`,
		responses: `{"type":"error","code":"context_length_exceeded"}`,
	} {
		request := conversation()
		request.OnReset = func() {}
		_, err := serve(t, api, streamsOnce(event)).Generate(t.Context(), request, nil)
		if _, ok := errors.AsType[*model.ContextOverflow](err); !ok {
			t.Errorf("%s: got %v", api, err)
		}
	}
}

func TestGenerate_ReturnsLongRetryAfter(t *testing.T) {
	for header, body := range map[string]string{"7200": "", "": `[{"error":{"details":[{"retryDelay":"7200s"}]}}]`} {
		_, err := serve(t, chat, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
			w.Header().Set("Retry-After", header)
			http.Error(w, body, http.StatusTooManyRequests)
			return true
		}).Generate(t.Context(), conversation(), nil)
		if outage, ok := errors.AsType[*model.Unavailable](err); !ok || outage.RetryAfter != 2*time.Hour {
			t.Errorf("got %v", err)
		}
	}
}

func TestGenerate_ReportsSecretOutage(t *testing.T) {
	ctx := provider.WithKey(t.Context(), func(context.Context) (secret.Text, error) { return secret.Text{}, secret.ErrUnavailable })
	_, err := serve(t, chat, nil).Generate(ctx, conversation(), nil)
	if _, ok := errors.AsType[*model.Unavailable](err); !ok || !errors.Is(err, secret.ErrUnavailable) {
		t.Errorf("got %v", err)
	}
}

func TestGenerate_SendsAndRedactsConfiguredValues(t *testing.T) {
	ctx := provider.WithKey(t.Context(), func(context.Context) (secret.Text, error) { return secret.NewText("hidden-key"), nil })
	for _, disconnect := range []bool{false, true} {
		_, err := serve(t, chat, func(w http.ResponseWriter, r *http.Request, _ string) bool {
			got := fmt.Sprint(r.URL, r.Header["Api-Key"], r.Header["X-Team"], r.Header["Authorization"])
			if got != chat+"?sig=private-query [hidden-key] [private-team] []" {
				t.Errorf("received %s", got)
			}
			if disconnect {
				panic(http.ErrAbortHandler)
			}
			http.Error(w, got+" hidd...y", http.StatusUnauthorized)
			return true
		}, func(o *openai.Options) {
			o.BaseURL, o.CredentialHeader, o.Headers = o.BaseURL+"/?sig=private-query", "api-key", map[string]string{"x-team": "private-team"}
		}).Generate(ctx, conversation(), nil)
		if err == nil {
			t.Fatal("no error")
		}
		for ; err != nil; err = errors.Unwrap(err) {
			if strings.Contains(err.Error(), "hidd") || strings.Contains(err.Error(), "private") {
				t.Errorf("error contains a secret: %v", err)
			}
		}
	}
}

func TestGenerate_AppliesFirstByteTimeoutAfterHeaders(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		_, err := serve(t, chat, func(w http.ResponseWriter, r *http.Request, _ string) bool {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return true
		}, func(o *openai.Options) {
			o.FirstByte, o.Idle, o.Attempts = 500*time.Millisecond, time.Millisecond, 1
		}).Generate(t.Context(), conversation(), nil)
		if _, ok := errors.AsType[*model.Unavailable](err); !ok || !strings.Contains(err.Error(), "500ms") {
			t.Errorf("got %v", err)
		}
	})
}

// Whatever a provider streams, the text is what was delivered and the next request is valid.
func FuzzRoundTrip(f *testing.F) {
	for api, reply := range replies {
		f.Add(firstDelta[api], reply)
	}
	f.Fuzz(func(t *testing.T, first, second string) {
		for api := range replies {
			s, request, shown := serve(t, api, streamsOnce(first, second)), conversation(), ""
			request.Attempts = 1
			response, err := s.Generate(t.Context(), request, func(text string) { shown += text })
			if err == nil && response.Text != shown {
				t.Errorf("text %q, delivered %q", response.Text, shown)
			}
			follow(&request, response)
			s.generate(t, request, 1)
		}
	})
}
