package models_test

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/spec"
)

// No layer between the Run and the socket may time out while Claude holds back a long argument.
func TestRun_SurvivesSilenceInToolCall(t *testing.T) {
	t.Parallel()
	checkSilence(t, 330*time.Second, 1)
}

// With the default settings, a stalled response is abandoned early enough for a retry to finish the Run.
func TestRun_RetriesStallBeforeDeadline(t *testing.T) {
	t.Parallel()
	checkSilence(t, time.Hour, 0)
}

// checkSilence runs an agent whose first response pauses within a tool call, and whose second is the answer.
func checkSilence(t *testing.T, pause time.Duration, wantCalls int32) {
	t.Helper()
	harness.Virtual(t, func(t testing.TB) {
		var requests, calls atomic.Int32
		server := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "text/event-stream")
			send := func(event string) { fmt.Fprintf(w, "data: %s\n\n", event); w.(http.Flusher).Flush() }
			if requests.Add(1) > 1 {
				send(`{"type":"message","content":[{"type":"text","text":"Done."}],"stop_reason":"end_turn"}`)
				return
			}
			send(`{"type":"content_block_start","index":0,"content_block":{"type":"tool_use","id":"c","name":"lookup"}}`)
			select {
			case <-time.After(pause):
			case <-r.Context().Done():
				return
			}
			send(`{"type":"content_block_delta","index":0,"delta":{"type":"input_json_delta","partial_json":"{}"}}`)
			send(`{"type":"message_delta","delta":{"stop_reason":"tool_use"}}`)
		}))
		t.Cleanup(server.Close)
		rt := harness.Start(t, psych.Options{Model: psych.Anthropic(server.URL, nil), Tools: lookupTool(func() string { return fmt.Sprint(calls.Add(1)) })})
		version, err := spec.Parse("agent.yaml", []byte("name: a\nmodel: claude-sonnet-4-5\ntools: [lookup]"))
		if err != nil {
			t.Fatal(err)
		}
		started, err := rt.Start(t.Context(), modelAcme, version, "Look it up.")
		if err != nil {
			t.Fatal(err)
		}
		if result, err := started.Wait(t.Context()); err != nil || result.Text != "Done." || requests.Load() != 2 || calls.Load() != wantCalls {
			t.Errorf("%q, %v after %d requests and %d calls", result.Text, err, requests.Load(), calls.Load())
		}
	})
}
