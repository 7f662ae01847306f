package servers_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	working   = `"result":{"status":"working","pollIntervalMs":1}`
	completed = `"result":{"status":"completed","result":{"content":[{"type":"text","text":"built"}]}}`
	asking    = `"result":{"status":"input_required","pollIntervalMs":1,"inputRequests":{"who":{"method":"elicitation/create",` +
		`"params":{"requestedSchema":{"type":"object","properties":{"name":{"type":"string"}}}}}}}`
)

// extensionServer implements the 2026-07-28 tasks extension for one task. It responds to tasks/get with the
// entries of the polls field in order, and then repeats the last one. An empty entry causes HTTP 503.
type extensionServer struct {
	mu       sync.Mutex
	polls    []string
	received map[string][]string
}

func newExtensionServer(t *testing.T, polls ...string) (*extensionServer, spec.Server) {
	s := &extensionServer{polls: polls, received: map[string][]string{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return s, spec.Server{Name: "s", URL: server.URL}
}

func (s *extensionServer) params(method string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.received[method]
}

func (s *extensionServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	method, params := gjson.GetBytes(body, "method").Str, gjson.GetBytes(body, "params")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received[method] = append(s.received[method], params.Raw)
	const capability = `"extensions":{"io.modelcontextprotocol/tasks":{}}`
	response := `"result":{}`
	switch {
	case method == "server/discover":
		response = `"result":{"supportedVersions":["2026-07-28"],"capabilities":{"tools":{},` + capability + `}}`
	case method == "tools/list":
		response = `"result":{"tools":[{"name":"build","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}}]}`
	case !strings.Contains(params.Raw, capability):
		response = `"error":{"code":-32021,"message":"missing capability"}`
	case method == "tools/call":
		response = `"result":{"resultType":"task","taskId":"t1","status":"working","pollIntervalMs":1}`
	case r.Header.Get("Mcp-Name") != "t1" || params.Get("taskId").Str != "t1":
		response = `"error":{"code":-32020,"message":"header mismatch"}`
	case method == "tasks/get":
		response = s.polls[min(len(s.received[method]), len(s.polls))-1]
	}
	if response == "" {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%d,%s}`, gjson.GetBytes(body, "id").Int(), response)
}

func TestExtension_MapsTaskStatusToCallOutcome(t *testing.T) {
	t.Parallel()
	for text, c := range map[string]struct {
		polls []string
		want  journal.Outcome
	}{
		"built":          {[]string{working, "", completed}, journal.OutcomeOK},
		"disk full":      {[]string{`"result":{"status":"failed","error":{"code":-32603,"message":"disk full"}}`}, journal.OutcomeError},
		"cancelled":      {[]string{`"result":{"status":"cancelled"}`}, journal.OutcomeError},
		"expired":        {[]string{`"error":{"code":-32602,"message":"expired"}`}, journal.OutcomeUnknown},
		"malformed":      {[]string{`"result":{"status":"completed"}`}, journal.OutcomeUnknown},
		"unknown status": {[]string{`"result":{"status":7}`}, journal.OutcomeUnknown},
	} {
		for _, store := range []journal.Store{nil, harness.NewStore(t)} {
			server, definition := newExtensionServer(t, c.polls...)
			got := taskFirst[journal.ToolCallFinished](t, taskStart(t, harness.Start(t, taskOptions(store)), definition, "build"))
			if calls := len(server.params("tools/call")); got.Outcome != c.want || !strings.Contains(got.Result, text) || calls != 1 {
				t.Errorf("%s, durable %t: %+v after %d calls", text, store != nil, got, calls)
			}
		}
	}
}

func TestExtension_AsksUserOnce(t *testing.T) {
	t.Parallel()
	server, definition := newExtensionServer(t, asking, "", asking, asking, completed)
	runtime := harness.Start(t, taskOptions(harness.NewStore(t)))
	expectResult(t, taskAnswer(t, runtime, taskStart(t, runtime, definition, "build"), "ann"), "built")
	if updates := server.params("tasks/update"); len(updates) == 0 || gjson.Get(updates[0], "inputResponses.who.content.name").Str != "ann" {
		t.Errorf("updates: %v", updates)
	}
}

func TestExtension_CancelledWithInMemoryRun(t *testing.T) {
	t.Parallel()
	server, definition := newExtensionServer(t, working)
	run := taskStart(t, harness.Start(t, taskOptions(nil)), definition, "build")
	harness.WaitFor(t, func() bool { return len(server.params("tasks/get")) > 0 })
	run.Cancel()
	harness.WaitFor(t, func() bool { return len(server.params("tasks/cancel")) == 1 })
	if got := taskFirst[journal.ToolCallFinished](t, run); got.Outcome != journal.OutcomeUnknown {
		t.Errorf("got %+v", got)
	}
}
