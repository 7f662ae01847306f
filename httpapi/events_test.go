package httpapi_test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/mcptest"
)

// send makes a request as ann and leaves the response open. Headers are name-value pairs.
func (s *fixture) send(method, path, body string, headers ...string) *http.Response {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	s.t.Cleanup(cancel)
	request, _ := http.NewRequestWithContext(ctx, method, s.url+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := s.client.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { response.Body.Close() })
	return response
}

// chatClient reads an event stream and tracks the last event ID and the text so far, as a chat UI would.
type chatClient struct {
	t            *testing.T
	lines        *bufio.Scanner
	lastID, text string
}

func newChatClient(t *testing.T, response *http.Response) *chatClient {
	return &chatClient{t: t, lines: bufio.NewScanner(response.Body)}
}

// until reads up to the next event of a type and returns its data.
func (c *chatClient) until(kind string) gjson.Result {
	c.t.Helper()
	for name := ""; c.lines.Scan(); {
		switch field, value, _ := strings.Cut(c.lines.Text(), ": "); field {
		case "id":
			c.lastID = value
		case "event":
			name = value
		case "data":
			switch name {
			case "text_delta":
				c.text += gjson.Get(value, "text").Str
			case "text_reset":
				c.text = ""
			}
			if name == kind {
				return gjson.Parse(value)
			}
		}
	}
	c.t.Fatalf("the stream ended before %s: %v", kind, c.lines.Err())
	return gjson.Result{}
}

func TestEvents_TextArrivesBeforeTheResponseEnds(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	const text = "one\n\ndata: two three four five six seven eight nine ten"
	s.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say(text).IdlesAfter(2) })
	response := s.send("POST", "/v1/runs", `{"spec":"support","input":"count","stream":true}`)
	path, client := response.Header.Get("Location"), newChatClient(t, response)
	client.until("text_delta")
	response.Body.Close()

	client.lines = bufio.NewScanner(s.send("GET", path+"/events", "", "Last-Event-ID", client.lastID).Body)
	if delta := client.until("text_delta"); !strings.HasPrefix(text, client.text) || delta.Get("turn").Int() != 1 {
		t.Errorf("text after reconnecting: %q, from %s", client.text, delta)
	}
	if got := s.do("ann", "GET", path+"/records", nil); strings.Contains(got.Raw, "text_delta") || strings.Contains(got.Raw, "_finished") {
		t.Errorf("records: %s", got.Raw)
	}
	s.do("ann", "POST", path+"/cancel", nil)
	if client.until("run_finished"); client.text != "" {
		t.Errorf("the cancelled response remains: %q", client.text)
	}

	var attempts atomic.Int64
	s.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		if attempts.Add(1) == 1 {
			return mcptest.Say("a response that breaks off").CutAfter(2)
		}
		return mcptest.Say(text)
	})
	client = newChatClient(t, s.send("POST", path+"/follow-up", `{"input":"again","stream":true}`))
	if end := client.until("run_finished"); client.text != text {
		t.Errorf("got %q and %s", client.text, end)
	}
}

func TestEvents_ReportProgressOfApprovedCall(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	reported := make(chan struct{})
	s.server.On(mcptest.CallOf("drop"), mcptest.Do("report progress", func(x *mcptest.Exchange) {
		token := gjson.GetBytes(x.Request.Body, "params._meta.progressToken").Raw
		x.Event(`{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":` + token + `,"progress":1,"total":4,"message":"busy"}}`)
		select {
		case <-reported:
		case <-t.Context().Done():
		}
		x.Event(x.Reply())
	}))
	start := func() apiResponse {
		return s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "drop", "wait": true},
			func(r *http.Request) { r.Header.Set("Idempotency-Key", "once") })
	}
	held := start()
	if held.status != http.StatusOK || held.Get("status").Str != "suspended" {
		t.Fatalf("%d %s", held.status, held.Raw)
	}
	path := held.header.Get("Location")
	client := newChatClient(t, s.send("GET", path+"/events", ""))
	client.until("suspended")
	if got := s.do("cho", "POST", path+"/approve", nil); got.status != http.StatusOK {
		t.Fatalf("approval without a body: %d %s", got.status, got.Raw)
	}
	if got := client.until("tool_progress").Get("[call_id,name,progress,total,message]").Raw; got != `["call","shop__drop",1,4,"busy"]` {
		t.Errorf("progress: %s", got)
	}
	close(reported)
	repeated := start()
	if client.until("run_finished"); client.text != "I read: dropped" || repeated.Get("text").Str != client.text {
		t.Errorf("streamed %q; the repeated request returned %s", client.text, repeated.Raw)
	}
}

type revocable struct{ revoked, demoted atomic.Bool }

func (r *revocable) Authenticate(ctx context.Context, token string) (access.Caller, error) {
	if r.revoked.Load() {
		token = "revoked"
	}
	caller, err := callers.Authenticate(ctx, token)
	if r.demoted.Load() {
		caller.Roles = nil
	}
	return caller, err
}

func TestEvents_StreamLimitAndRevocation(t *testing.T) {
	httpapi.SetMaxStreams(t, 1)
	var tokens revocable
	s := newFixture(t, func(o *httpapi.Options) { o.Access = &tokens })
	open := s.send("POST", "/v1/runs?stream=true", `{"spec":"support","input":"drop"}`)
	rejected := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "hi", "wait": true})
	if runs := s.do("ann", "GET", "/v1/runs", nil).Get("runs.#").Int(); rejected.status != http.StatusTooManyRequests || runs != 1 {
		t.Errorf("over the limit: status %d, %d Runs", rejected.status, runs)
	}
	tokens.revoked.Store(true)
	if _, err := io.Copy(io.Discard, open.Body); err != nil {
		t.Errorf("the stream outlived its token: %v", err)
	}
}

func TestEvents_CloseAfterLossOfRoleOrDeletion(t *testing.T) {
	var tokens revocable
	s := newFixture(t, func(o *httpapi.Options) { o.Access = &tokens })
	id := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "drop", "wait": true}).Get("run_id").Str
	path := "/v1/runs/" + id
	owner, approver := s.send("GET", path+"/events", ""), s.send("GET", path+"/events", "", "Authorization", "Bearer cho")
	newChatClient(t, owner).until("suspended")
	newChatClient(t, approver).until("suspended")

	tokens.demoted.Store(true)
	if _, err := io.Copy(io.Discard, approver.Body); err != nil {
		t.Errorf("the stream outlived the approver role: %v", err)
	}
	s.do("ann", "POST", path+"/cancel", nil)
	s.awaitStatus("ann", id, "aborted")
	if err := s.runtime.Runs().Delete(t.Context(), id, "test"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, owner.Body); err != nil {
		t.Errorf("the stream outlived its Run: %v", err)
	}
}

func TestEvents_StoreErrorThatEndsAStreamIsLogged(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"/events", "/records"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t)
			path := s.send("POST", "/v1/runs", `{"spec":"support","input":"drop","wait":true}`).Header.Get("Location")
			stream := s.send("GET", path+route, "", "Accept", "text/event-stream")
			newChatClient(t, stream).until("suspended")

			if err := s.store.Close(); err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, stream.Body); err != nil {
				t.Fatal(err)
			}
			logged := s.logs.FilterMessage("cannot follow a run").All()
			if len(logged) != 1 || "/v1/runs/"+logged[0].ContextMap()["run"].(string) != path {
				t.Errorf("the log has %v, want the reason why the stream of %s ended", logged, path)
			}
		})
	}
}
