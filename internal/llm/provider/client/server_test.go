package client_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/model"
)

const (
	chat      = "/chat/completions"
	claude    = "/v1/messages"
	responses = "/responses"
)

// replies contain the text "ok" and the state "state-N" for the nth request.
var replies = map[string]string{
	chat:      `{"choices":[{"delta":{"content":"ok","reasoning_details":[{"type":"reasoning.encrypted","data":"state-%d"}]},"finish_reason":"stop"}]}`,
	claude:    `{"type":"message","content":[{"type":"thinking","thinking":"","signature":"state-%d"},{"type":"text","text":"ok"}],"stop_reason":"end_turn"}`,
	responses: `{"output":[{"type":"reasoning","encrypted_content":"state-%d"},{"type":"message","content":[{"text":"ok"}]}]}`,
}

// interceptor reports whether it has responded to a request.
type interceptor func(w http.ResponseWriter, r *http.Request, body string) bool

type server struct {
	model.Port
	mu     sync.Mutex
	bodies []string
}

func serve(t testing.TB, api string, intercept interceptor, configure ...func(*openai.Options)) *server {
	s := &server{}
	listener := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !json.Valid(body) {
			t.Errorf("invalid JSON: %s", body)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.bodies = append(s.bodies, string(body))
		w.Header().Set("Content-Type", "text/event-stream")
		if intercept == nil || !intercept(w, r, string(body)) {
			fmt.Fprintf(w, "data: "+replies[r.URL.Path]+"\n\n", len(s.bodies))
		}
	}))
	t.Cleanup(listener.Close)
	options := openai.Options{BaseURL: listener.URL, Client: &http.Client{Transport: nettest.Transport(t)}, Backoff: time.Millisecond}
	for _, change := range configure {
		change(&options)
	}
	var err error
	switch api {
	case chat:
		s.Port, err = openai.New(options)
	case claude:
		s.Port, err = anthropic.New(options)
	case responses:
		s.Port, err = openai.NewResponses(options)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// rejects responds with status 400 and message to the requests that text selects:
//
//	rejects("temperature", message)   rejects each request whose body contains "temperature".
//	rejects("!max_tokens", message)   "!" negates: it rejects each request whose body lacks "max_tokens".
func rejects(text, message string) interceptor {
	text, negated := strings.CutPrefix(text, "!")
	return func(w http.ResponseWriter, _ *http.Request, body string) bool {
		if strings.Contains(body, text) == negated {
			return false
		}
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"error":{"message":%q}}`, message)
		return true
	}
}

// streamsOnce responds to the first request with events.
func streamsOnce(events ...string) interceptor {
	return func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		defer func() { events = nil }()
		for _, event := range events {
			fmt.Fprintf(w, "data: %s\n\n", event)
		}
		return events != nil
	}
}

func (s *server) received() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bodies
}

// generate expects success after a number of HTTP requests, and returns the last body.
func (s *server) generate(t testing.TB, request model.Request, requests int) (model.Response, string) {
	t.Helper()
	before := len(s.received())
	response, err := s.Generate(t.Context(), request, nil)
	bodies := s.received()[before:]
	if err != nil || len(bodies) != requests {
		t.Fatalf("error %v after %d requests, want %d:\n%s", err, len(bodies), requests, strings.Join(bodies, "\n"))
	}
	return response, bodies[requests-1]
}

func wantJSON(t *testing.T, body, path, want string) {
	t.Helper()
	if got := gjson.Get(body, path).Raw; got != want {
		t.Errorf("%s = %s, want %s", path, got, want)
	}
}

// conversation has a call from another provider, its result, and then a user message.
func conversation(result ...model.Part) model.Request {
	return model.Request{Model: "m", Tenant: "a", Messages: []model.Message{
		{Role: model.RoleUser, Text: "hello"},
		{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "toolu_foreign", Name: "f"}}},
		{Role: model.RoleTool, CallID: "toolu_foreign", Text: "result", Parts: result},
		{Role: model.RoleUser, Text: "more"},
	}}
}

func follow(request *model.Request, response model.Response) {
	request.Messages = append(request.Messages,
		model.Message{Role: model.RoleAssistant, Text: response.Text, Parts: response.Parts, ToolCalls: response.ToolCalls},
		model.Message{Role: model.RoleUser, Text: "more"})
}
