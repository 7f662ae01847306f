package httpapi_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

// Each protocol tells the user how to authorize, and the repeated request then gets the rest of the same Run.
func TestChat_ContinuesAfterAuthorization(t *testing.T) {
	for path, body := range map[string]object{
		"/v1/chat/completions":   {"model": "sales", "messages": []object{{"role": "user", "content": "hello"}}},
		"/v1/specs/sales/ag-ui":  {"threadId": "t", "runId": "r", "messages": []object{{"id": "m", "role": "user", "content": "hello"}}},
		"/v1/specs/sales/ai-sdk": {"id": "t", "messages": []object{{"id": "m", "role": "user", "parts": []object{{"type": "text", "text": "hello"}}}}},
	} {
		s := newFixture(t)
		send := func() (run, text string) {
			data, _ := json.Marshal(body)
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+path, bytes.NewReader(data))
			request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}, "Psych-Thread": {"t"}}
			response, err := s.client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			data, _ = io.ReadAll(response.Body)
			return response.Header.Get("Psych-Run"), string(data)
		}
		run, text := send()
		if !strings.Contains(text, authorize) {
			t.Fatalf("%s returned %s", path, text)
		}
		started := s.do("ann", "POST", authorize, object{})
		back, err := mcptest.Person{Name: "ann"}.Visit(t.Context(), started.Get("page").String())
		if err != nil {
			t.Fatalf("%s: %v", started.Raw, err)
		}
		s.do("ann", "POST", authorized, object{"proof": started.Get("proof").String(), "query": back.Encode()})
		if again, text := send(); again != run || strings.Contains(text, authorize) {
			t.Errorf("%s returned run %s, want %s: %s", path, again, run, text)
		}
		s.awaitStatus("ann", run, "completed")
	}
}
