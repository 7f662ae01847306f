package openai

import (
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// breaks drops the connection after sending events.
func breaks(events ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		streams(events...)(w, r)
		panic(http.ErrAbortHandler)
	}
}

// hangs sends events and then stalls.
func hangs(events ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		streams(events...)(w, r)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}

func shortIdleTimeout(o *Options) { o.Idle = 500 * time.Millisecond }

func TestGenerate_RetriesTransientErrors(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"408":                     respondStatus(408, ""),
		"429":                     respondStatus(429, `{"error":{"message":"slow down"}}`, "Retry-After", "0"),
		"500":                     respondStatus(500, "oops"),
		"503":                     respondStatus(503, `<html>`, "Content-Type", "text/html"),
		"no answer":               func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"idle before any byte":    func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"idle in the stream":      hangs(`{"choices":[{"delta":{"role":"assistant"}}]}`),
		"broken stream":           breaks(`{"choices":[{"delta":{"role":"assistant"}}]}`),
		"cut without a finish":    streams(toolCallsChunk(`{"index":0,"id":"a","function":{"name":"f","arguments":"{"}}`)),
		"[DONE] without a finish": streams("[DONE]"),
		"nothing at all":          streams(),
		"error event":             streams(`{"error":{"message":"overloaded","type":"server_error"}}`),
		"error event with 503":    streams(`{"error":{"message":"overloaded","code":503}}`),
		"finished by an error":    streams(finish("error")),
		"garbled piece":           streams("{not json"),
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				e := serve(t, fault, respondText("fine"))
				var shown deltas
				answer, err := e.model(t, shortIdleTimeout).Generate(t.Context(), question, shown.show)
				if err != nil {
					t.Fatal(err)
				}
				if answer.Text != "fine" || len(shown) != 1 || e.requestCount() != 2 {
					t.Errorf("got %q, shown %q, after %d requests", answer.Text, shown, e.requestCount())
				}
				if e.bodies[0] != e.bodies[1] {
					t.Error("the second attempt sent a different request")
				}
			})
		})
	}
}

func TestGenerate_StopsAfterMaxAttempts(t *testing.T) {
	e := serve(t, respondStatus(503, `{"error":{"message":"overloaded"}}`))
	_, err := e.model(t).Generate(t.Context(), question, nil)
	wantFailure(t, err, failure.KindModelError, "503 Service Unavailable after 6 attempts: overloaded")
	if e.requestCount() != 6 {
		t.Errorf("requested %d times", e.requestCount())
	}
	single := serve(t, respondStatus(503, ""))
	if _, err := single.model(t, func(o *Options) { o.Attempts = 1 }).Generate(t.Context(), question, nil); err == nil {
		t.Error("no failure")
	}
	if single.requestCount() != 1 {
		t.Errorf("requested %d times", single.requestCount())
	}
}

// A retry would mix the text deltas of two attempts.
func TestGenerate_DoesNotRetryAfterDeliveringText(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"broken":       breaks(text("half")),
		"cut":          streams(text("half")),
		"silent":       hangs(text("half")),
		"error inside": streams(text("half"), `{"error":{"message":"gone"}}`),
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				e := serve(t, fault, respondText("whole"))
				var shown deltas
				_, err := e.model(t, shortIdleTimeout).Generate(t.Context(), question, shown.show)
				wantFailure(t, err, failure.KindModelError, "after part of its response was delivered")
				if e.requestCount() != 1 || len(shown) != 1 {
					t.Errorf("requested %d times, shown %q", e.requestCount(), shown)
				}
			})
		})
		t.Run(name+" and unseen", func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				e := serve(t, fault, respondText("whole"))
				answer, err := e.model(t, shortIdleTimeout).Generate(t.Context(), question, nil)
				if err != nil || answer.Text != "whole" {
					t.Errorf("got %q, %v", answer.Text, err)
				}
			})
		})
	}
}

func TestGenerate_SlowCallbackDoesNotTimeOut(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		e := serve(t, respondText("fine"))
		answer, err := e.model(t, shortIdleTimeout).Generate(t.Context(), question, func(string) { time.Sleep(700 * time.Millisecond) })
		if err != nil || answer.Text != "fine" {
			t.Errorf("got %q, %v", answer.Text, err)
		}
	})
}

func TestGenerate_ReturnsOnceResponseIsComplete(t *testing.T) {
	e := serve(t, hangs(text("fine"), finish("stop"), "[DONE]"))
	answer, err := e.model(t).Generate(t.Context(), question, nil)
	if err != nil || answer.Text != "fine" {
		t.Errorf("got %q, %v", answer.Text, err)
	}
}
