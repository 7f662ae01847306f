package mcpwire_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/messages"
)

const (
	formParams  = `"requestedSchema":{"type":"object","properties":{}}`
	formRequest = `{"method":"elicitation/create","params":{` + formParams + `}}`
)

func elicits(o *mcpwire.Options) { o.Elicits = true }

func returns(result string) behaviour {
	return func(w http.ResponseWriter, r *request) { respond(w, r, result) }
}

// pollRequest returns a poll of the task t1 that carries the given answers.
func pollRequest(answers string) *messages.CallTool {
	return toolcall.PollTask(&messages.CallTool{
		Tool: "build", RunId: "run", IdempotencyKey: "run/call", InputResponse: &messages.InputResponse{Responses: []byte(answers)},
	}, "t1")
}

func poll(t *testing.T, s *mcpwire.Session, answers string) *messages.ToolResult {
	t.Helper()
	result, err := s.CallTool(t.Context(), pollRequest(answers))
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestTask_SendsEachAnswerOnce(t *testing.T) {
	const first, second = `{"a":{"action":"decline"}}`, `{"b":{"action":"cancel"}}`
	p := newPeer(t, modern)
	s := connect(t, p, elicits)
	p.handle("tasks/get", returns(`{"status":"input_required","inputRequests":{"a":`+formRequest+`}}`))
	p.handle("tasks/update", raw(http.StatusServiceUnavailable, "-", ""))
	if _, err := s.CallTool(t.Context(), pollRequest(first)); err == nil {
		t.Fatal("the failed update was not reported")
	}
	p.handle("tasks/update", returns(`{}`))
	poll(t, s, first)
	if asked := poll(t, s, first).GetTask().GetInputRequests(); asked != nil {
		t.Errorf("the answered request was returned again: %s", asked)
	}

	p.handle("tasks/get", returns(`{"status":"input_required","inputRequests":{"a":`+formRequest+`,"b":`+formRequest+`}}`))
	if asked := poll(t, s, first).GetTask().GetInputRequests(); string(asked) != `{"b":`+formRequest+`}` {
		t.Errorf("the open requests are %s", asked)
	}
	poll(t, s, second)
	if asked := poll(t, s, second).GetTask().GetInputRequests(); asked != nil {
		t.Errorf("an answered request was returned again: %s", asked)
	}
	var sent string
	for _, update := range p.seen("tasks/update") {
		sent += gjson.Get(update.Body, "params.inputResponses").Raw
	}
	if want := first + first + second; sent != want {
		t.Errorf("sent %s, want %s", sent, want)
	}
}

func TestTask_KeepsTheLastPollInterval(t *testing.T) {
	p := newPeer(t, modern)
	s := connect(t, p)
	p.handle("tasks/get", returns(`{"status":"working","pollIntervalMs":60000}`))
	poll(t, s, "")
	p.handle("tasks/get", returns(`{"status":"working"}`))
	if got := poll(t, s, "").GetTask().GetPollIntervalMs(); got != 60000 {
		t.Errorf("the interval is %d ms", got)
	}
}

func TestTask_ReportsMalformedInputRequests(t *testing.T) {
	p := newPeer(t, modern)
	s := connect(t, p, elicits)
	p.handle("tasks/get", returns(`{"status":"input_required","inputRequests":null}`))
	if got := poll(t, s, ""); !strings.Contains(got.GetTask().GetStatusMessage(), "requires input") {
		t.Errorf("null: got %v", got)
	}
	p.handle("tasks/get", returns(`{"status":"input_required","inputRequests":[`+formRequest+`]}`))
	if got := poll(t, s, ""); !got.GetIsError() || !strings.Contains(got.GetText(), "not an object") || len(p.seen("tasks/cancel")) != 1 {
		t.Errorf("an array: got %v", got)
	}
}

func TestTask_ResponseToQuestionNamesTheTask(t *testing.T) {
	for _, action := range []string{"accept", "cancel"} {
		p := newPeer(t, legacy)
		responses := make(chan string, 1)
		p.handle("tasks/get", returns(`{"status":"input_required"}`))
		p.handle("tasks/cancel", returns(`{}`))
		p.handle("tasks/result", func(w http.ResponseWriter, r *request) {
			events(`data: {"jsonrpc":"2.0","id":"q","method":"elicitation/create","params":{`+formParams+"}}\n\n")(w, r)
			hangs(w, r)
		})
		p.handle("", func(w http.ResponseWriter, r *request) {
			responses <- gjson.Get(r.Body, "result").Raw
			w.WriteHeader(http.StatusAccepted)
		})
		s := connect(t, p, elicits)
		_, _ = s.Watch(t.Context(), "", func() {}, func() {}) // the first call waits for this attempt
		var asked []byte
		for asked == nil {
			asked = poll(t, s, "").GetTask().GetInputRequests()
		}
		request := pollRequest(fmt.Sprintf(`{%s: {"action": "accept"}}`, gjson.GetBytes(asked, "@keys.0").Raw))
		if action == "cancel" {
			request = toolcall.CancelTask(request, "t1")
		}
		done := make(chan struct{})
		go func() { defer close(done); _, _ = s.CallTool(t.Context(), request) }()
		if got, want := <-responses, `{"action":"`+action+`","_meta":{"io.modelcontextprotocol/related-task":{"taskId":"t1"}}}`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		s.Close()
		<-done
	}
}
