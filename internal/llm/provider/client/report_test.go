package client_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// inMemory is a transport that responds with a handler, and opens no connection.
type inMemory http.HandlerFunc

func (handle inMemory) RoundTrip(request *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	handle(recorder, request)
	response := recorder.Result()
	response.Request = request
	return response, nil
}

func modelAt(t *testing.T, options openai.Options, status int, body string) *openai.Model {
	options.Client = &http.Client{Transport: inMemory(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})}
	options.Attempts = 1
	port, err := openai.New(options)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func withExtras(request model.Request, extras provider.Extras) model.Request {
	provider.SetExtras(&request, extras)
	return request
}

func reportOf(t *testing.T, port *openai.Model) provider.Report {
	var reporter provider.Reporter
	if _, err := port.Generate(t.Context(), withExtras(conversation(), provider.Extras{Reporter: &reporter}), nil); err != nil {
		t.Fatal(err)
	}
	return reporter.Report()
}

func TestGenerate_ReportsHostsThatSeparateReasoning(t *testing.T) {
	const answer = `data: {"choices":[{"delta":{"content":"ok"},"finish_reason":"stop"}]}` + "\n\n"
	for address, want := range map[string]bool{
		"https://api.openai.com/v1":             true,
		"https://eu.api.openai.com/v1":          true,
		"https://api.anthropic.com":             true,
		"https://api.anthropic.com:443/v1?a=b":  true,
		"https://api.openai.com.example/v1":     false,
		"https://proxy.example/api.openai.com/": false,
		"http://127.0.0.1:8000/v1":              false,
	} {
		if got := reportOf(t, modelAt(t, openai.Options{BaseURL: address}, 200, answer)); got.SeparatesReasoning != want {
			t.Errorf("%s: %+v", address, got)
		}
		if got := reportOf(t, modelAt(t, openai.Options{BaseURL: address, InlineReasoning: new(true)}, 200, answer)); got.SeparatesReasoning {
			t.Errorf("%s with inline_reasoning: %+v", address, got)
		}
	}
}

func TestGenerate_ReportsEndedTurnOnlyFromAnthropicsAPI(t *testing.T) {
	const answer = `data: {"choices":[{"delta":{"content":"ok"},"finish_reason":"end_turn"}]}` + "\n\n"
	for address, want := range map[string]bool{
		"https://api.anthropic.com":                                     true,
		"https://bedrock-runtime.us-east-1.amazonaws.com":               true,
		"https://vpce-1.bedrock-runtime.us-east-1.vpce.amazonaws.com":   true,
		"https://bedrock-mantle.us-east-1.api.aws/anthropic":            true,
		"https://aiplatform.googleapis.com/v1":                          true,
		"https://us-east5-aiplatform.googleapis.com/v1":                 true,
		"https://aiplatform.eu.rep.googleapis.com/v1":                   true,
		"https://acme.services.ai.azure.com/anthropic":                  true,
		"https://models.us-east-1.elb.amazonaws.com":                    false,
		"https://api.anthropic.com.example":                             false,
		"https://proxy.example/bedrock-runtime.us-east-1.amazonaws.com": false,
		"http://127.0.0.1:11434":                                        false,
	} {
		if got := reportOf(t, modelAt(t, openai.Options{BaseURL: address}, 200, answer)); got.EndedTurn != want {
			t.Errorf("%s: %+v", address, got)
		}
	}
}

func TestGenerate_ReportsOnlyFilteredRequestAsBlocked(t *testing.T) {
	const filtered = `{"error":{"code":"content_filter","message":"No."}}`
	for _, test := range []struct {
		status int
		body   string
		want   bool
	}{
		{400, filtered, true},
		{200, "data: " + filtered + "\n\n", false},
		{200, `data: {"choices":[{"finish_reason":"content_filter"}]}` + "\n\n", true},
		{200, `data: {"choices":[{"finish_reason":"content_filter: RECITATION"}]}` + "\n\n", false},
		{200, `data: {"choices":[{"delta":{"content":"So"},"finish_reason":"content_filter"}]}` + "\n\n", false},
		{200, `data: {"choices":[{"delta":{"content":"So"}}]}` + "\n\ndata: " + `{"error":{"status":400,"code":"content_filter"}}` + "\n\n", false},
	} {
		if got := reportOf(t, modelAt(t, openai.Options{BaseURL: "http://127.0.0.1/v1"}, test.status, test.body)); got.Blocked != test.want {
			t.Errorf("%+v: %+v", test, got)
		}
	}
}

func TestGenerate_NamesRemedyForFirstRun(t *testing.T) {
	const (
		noRoute   = "404 page not found"
		noModel   = `{"error":{"message":"model 'm' not found"}}`
		ollama    = "base_url must end in /v1"
		workspace = "headers: {anthropic-workspace-id: WORKSPACE_ID}"
	)
	for _, test := range []struct {
		address string
		status  int
		body    string
		want    string
	}{
		{"http://127.0.0.1:8000", 404, noRoute, ollama},
		{"http://127.0.0.1/v1/v1", 404, noRoute, "remove /v1 from the end of base_url"},
		{"http://127.0.0.1:11434/api/", 404, "", ollama},
		{"http://127.0.0.1:11434/v1", 404, noModel, ""},
		{"http://127.0.0.1:8000/v1", 404, noRoute, ""},
		{"http://127.0.0.1:8000", 404, noModel, ""},
		{"http://127.0.0.1:11434", 400, noRoute, ""},
		{"http://127.0.0.1:8000", 400, "anthropic-workspace-id is required when authenticating with an identity-linked API key", workspace},
		{"http://127.0.0.1:8000", 400, "This API key is not scoped to a workspace, so this request must include the anthropic-workspace-id header", workspace},
		{"http://127.0.0.1:8000", 400, "The workspace has no such model", ""},
	} {
		_, err := modelAt(t, openai.Options{BaseURL: test.address}, test.status, test.body).Generate(t.Context(), conversation(), nil)
		for _, remedy := range []string{ollama, workspace} {
			if err == nil || strings.Contains(err.Error(), remedy) != (remedy == test.want) {
				t.Errorf("%+v: %v", test, err)
			}
		}
	}
}

func TestGenerate_ShowsTextOfNamedErrorEvent(t *testing.T) {
	for api := range replies {
		for data, requests := range map[string]int{
			`{"code":"InvalidParameter","message":"The range is wrong","request_id":"1"}`: 1,
			`{"code":"Throttling","message":"The range is wrong"}`:                        6,
			"The range is wrong": 6,
		} {
			s := serve(t, api, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
				fmt.Fprintf(w, "id:1\nevent:error\n:HTTP_STATUS/400\ndata:%s\n\n", data)
				return true
			})
			_, err := s.Generate(t.Context(), conversation(), nil)
			if err == nil || !strings.HasSuffix(err.Error(), ": The range is wrong") || len(s.received()) != requests {
				t.Errorf("%s, %s: %v after %d requests", api, data, err, len(s.received()))
			}
		}
		// Only the event's type makes it an error.
		s := serve(t, api, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
			fmt.Fprint(w, "event:notice\ndata:{\"code\":\"InvalidParameter\",\"msg\":\"Ignored\"}\n\n")
			return false
		})
		s.generate(t, conversation(), 1)
	}
}
