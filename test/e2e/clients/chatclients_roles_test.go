package clients_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/spec"
)

// newStreamingFixture returns a fixture whose model sends the events in first, waits for f.release, and sends the rest.
func newStreamingFixture(t *testing.T, route string, first, rest []string) *chatFixture {
	f := &chatFixture{t: t, release: make(chan struct{})}
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path != route {
			http.Error(w, `{"error":{"message":"use the Responses API"}}`, http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "data: %s\n\n", strings.Join(first, "\n\ndata: "))
		w.(http.Flusher).Flush()
		f.awaitRelease(r.Context())
		fmt.Fprintf(w, "data: %s\n\n", strings.Join(rest, "\n\ndata: "))
	}))
	t.Cleanup(endpoint.Close)
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}})
	if err != nil {
		t.Fatal(err)
	}
	runtime := harness.Start(t, psych.Options{Store: newStore(t), Model: psych.OpenAI(endpoint.URL, nil)})
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: chatCallers, Rate: 10_000, Specs: func() map[string]spec.Version {
		return map[string]spec.Version{"support": version}
	}})
	server, served := httptest.NewServer(api), make(chan error)
	go func() { served <- runtime.Serve(t.Context()) }()
	t.Cleanup(func() {
		api.EndStreams()
		server.Close()
		<-served
	})
	f.urls[0], f.runs = server.URL, runtime.Runs()
	return f
}

// streamUntil sends a message, releases the model once the stream contains marker, and returns the whole stream.
func (f *chatFixture) streamUntil(route, body, marker string) string {
	response := f.open("ann", route, body, "A2A-Version", "1.0")
	defer response.Body.Close()
	var got []byte
	for buffer := make([]byte, 4096); !strings.Contains(string(got), marker); {
		n, err := response.Body.Read(buffer)
		if got = append(got, buffer[:n]...); err != nil {
			f.t.Fatalf("%s: no %q in %s", route, marker, got)
		}
	}
	close(f.release)
	rest, _ := io.ReadAll(response.Body)
	return string(got) + string(rest)
}

func contentChunk(text string) string {
	return fmt.Sprintf(`{"choices":[{"index":0,"delta":{"content":%q}}]}`, text)
}

var stopChunks = []string{`{"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}`, "[DONE]"}

func TestStreams_HaveOnlyTheAnswer(t *testing.T) {
	message := func(index int, phase, text string) []string {
		return []string{
			fmt.Sprintf(`{"type":"response.output_item.added","output_index":%d,"item":{"type":"message","phase":%q}}`, index, phase),
			fmt.Sprintf(`{"type":"response.output_text.delta","output_index":%d,"delta":%q}`, index, text),
		}
	}
	bodies := map[string]string{
		"POST /a2a/support": `{"jsonrpc":"2.0","id":1,"method":"SendStreamingMessage","params":{"message":{"messageId":"m","role":"ROLE_USER","parts":[{"text":"hi"}]}}}`,
	}
	for route, format := range chatProtocols {
		bodies[route] = fmt.Sprintf(format, "hi", "", "")
	}
	for route, body := range bodies {
		for role, f := range map[string]*chatFixture{
			"reasoning": newStreamingFixture(t, "/chat/completions",
				[]string{contentChunk("<think n=1"), contentChunk(">Secret.</th"), contentChunk("ink>Shipped.")}, stopChunks),
			"commentary": newStreamingFixture(t, "/responses", append(message(0, "commentary", "Secret."), message(1, "final_answer", "Shipped.")...),
				[]string{`{"type":"response.completed","response":{"status":"completed"}}`}),
		} {
			if got := f.streamUntil(route, body, "Shipped."); strings.Contains(got, "Secret") || strings.Contains(got, "think") || strings.Contains(strings.ToLower(got), `error"`) {
				t.Errorf("%s with %s: %s", route, role, got)
			}
		}
	}
}

// Reasoning without an opening tag has been streamed by the time that it is recognized.
func TestStreams_CompleteAfterReasoningWithoutOpeningTag(t *testing.T) {
	for route, want := range map[string]string{completions: `"finish_reason":"stop"`, agUI: "MESSAGES_SNAPSHOT", aiSDK: "reset-step"} {
		f := newStreamingFixture(t, "/chat/completions", []string{contentChunk("Hmm.")}, append([]string{contentChunk("\n</think>\n\nShipped.")}, stopChunks...))
		got := f.streamUntil(route, fmt.Sprintf(chatProtocols[route], "hi", "", ""), "Hmm.")
		if !strings.Contains(got, want) || !strings.Contains(got, "Shipped.") || strings.Contains(strings.ToLower(got), `error"`) {
			t.Errorf("%s: %s", route, got)
		}
	}
}
