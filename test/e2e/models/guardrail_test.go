package models_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// guardedRuntime returns a runtime whose model "guarded" responds with intervene to a request that has the word "secret".
// The model "down" is overloaded, and any other answers. requested returns the models of all requests so far.
func guardedRuntime(t *testing.T, intervene func(http.ResponseWriter)) (_ *psych.Runtime, requested func() []string) {
	var mu sync.Mutex
	var models []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		name := gjson.GetBytes(body, "model").Str
		mu.Lock()
		models = append(models, name)
		mu.Unlock()
		switch {
		case name == "down":
			http.Error(w, "overloaded", http.StatusServiceUnavailable)
		case name == "guarded" && strings.Contains(string(body), "secret"):
			intervene(w)
		default:
			streamsChunk("", "Hi.", "stop")(w)
		}
	}))
	t.Cleanup(server.Close)
	port := must(openai.New(openai.Options{BaseURL: server.URL, Client: server.Client()}))
	return newModelRuntime(t, psych.Options{Model: psych.UseModel(port), Store: harness.NewStore(t)}), func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Compact(slices.Clone(models))
	}
}

func streamsChunk(members, text, reason string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, `data: {%s"choices":[{"delta":{"content":%q},"finish_reason":%q}]}`+"\n\ndata: [DONE]\n\n", members, text, reason)
	}
}

func TestRun_NoFallbackFollowsAGuardrail(t *testing.T) {
	t.Parallel()
	const intervened = `"amazon-bedrock-guardrailAction":"INTERVENED",`
	for name, test := range map[string]struct {
		intervene func(http.ResponseWriter)
		isFinal   bool
	}{
		"a member":        {streamsChunk(intervened, "Sorry.", "stop"), true},
		"a finish reason": {streamsChunk("", "Sorry.", "guardrail_intervened"), true},
		"LiteLLM's error": {func(w http.ResponseWriter) {
			http.Error(w, `{"error":{"message":"Violated guardrail policy"}}`, http.StatusBadRequest)
		}, true},
		"the provider's own filter": {streamsChunk(`"amazon-bedrock-guardrailAction":"NONE",`, "Sorry.", "content_filter"), false},
	} {
		for first, want := range map[string][]string{"model: guarded, fallback: [": {"guarded"}, "model: down, fallback: [{model: guarded}, ": {"down", "guarded"}} {
			if !test.isFinal {
				want = append(want, "open")
			}
			rt, requested := guardedRuntime(t, test.intervene)
			result, _ := run(t, rt, modelAcme, "{name: a, model: {"+first+"{model: open}]}}", "A secret.")
			if (result.Refusal != "") != test.isFinal || !slices.Equal(requested(), want) {
				t.Errorf("%s: after requests to %v: %+v", name, requested(), result)
			}
		}
	}
}

func TestConversation_OmitsMessageThatAGuardrailBlocked(t *testing.T) {
	t.Parallel()
	rt, requested := guardedRuntime(t, streamsChunk("", "", "guardrail_intervened"))
	version := must(psych.ParseSpec("a.yaml", []byte("{name: a, model: {model: guarded, fallback: [{model: open}]}}")))
	blocked := must(rt.Start(t.Context(), modelAcme, version, "A secret."))
	blocked.Wait(t.Context())
	result, err := must(rt.Start(t.Context(), modelAcme, version, "Say hi.", psych.Following(blocked.ID()))).Wait(t.Context())
	if err != nil || result.Text != "Hi." || !slices.Equal(requested(), []string{"guarded"}) {
		t.Errorf("after requests to %v: %+v, %v", requested(), result, err)
	}
}
