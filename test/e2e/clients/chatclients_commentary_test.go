package clients_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	commentBeforeCall   = "I will drop the order."
	commentBeforeAnswer = "Almost there."
	commentedAnswer     = `{"count":1}`
)

// commentFirst responds as GPT does, with commentary before its call and before its answer.
func commentFirst(request mcptest.ModelRequest) mcptest.ModelAnswer {
	message := func(phase, text string) string {
		return fmt.Sprintf(`{"type":"message","phase":%q,"content":[{"type":"output_text","text":%q}]}`, phase, text)
	}
	items := []string{message("commentary", commentBeforeCall), `{"type":"function_call","call_id":"c","name":"crm__drop","arguments":"{}"}`}
	if request.Messages[len(request.Messages)-1].Role == "tool" {
		items = []string{message("commentary", commentBeforeAnswer), message("final_answer", commentedAnswer)}
	}
	var events strings.Builder
	for i, item := range items {
		fmt.Fprintf(&events, `data: {"type":"response.output_item.done","output_index":%d,"item":%s}`+"\n\n", i, item)
	}
	return mcptest.ModelEvents(events.String() + `data: {"type":"response.completed","response":{"status":"completed"}}` + "\n\n")
}

func newCommentaryFixture(t *testing.T, rules approval.Rules, change func(*spec.Spec)) *chatFixture {
	f := &chatFixture{t: t, model: mcptest.NewModel(t)}
	f.model.AnswerWith(commentFirst)
	f.serveLedger(psych.Endpoint{BaseURL: f.model.URL()}.OpenAIResponses(), rules, change)
	return f
}

// serveLedger starts one node, whose Spec "support" has the tools of [harness.NewLedger].
func (f *chatFixture) serveLedger(model psych.Model, rules approval.Rules, change func(*spec.Spec)) {
	t := f.t
	version := harness.Agent(t, change, harness.ServerSpec(harness.NewLedger(t).Server))
	runtime := harness.Start(t, psych.Options{
		Store:     newStore(t),
		Model:     model,
		MCP:       &psych.MCP{},
		Approvals: rules,
	})
	api := httpapi.New(httpapi.Options{
		Runtime: runtime,
		Access:  chatCallers,
		Rate:    10_000,
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"support": version} },
	})
	server := httptest.NewServer(api)
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(t.Context()) })
	t.Cleanup(func() {
		api.EndStreams()
		server.Close()
		serving.Wait()
	})
	f.urls[0] = server.URL
	f.runs = runtime.Runs()
}

func TestCommentary_BeforeACallReachesTheUserAndTheApprover(t *testing.T) {
	t.Parallel()
	f := newCommentaryFixture(t, approval.Rules{}, func(agent *spec.Spec) { agent.Name = "support" })
	for route, format := range chatProtocols {
		ownThread := strings.Replace(format, `"t"`, fmt.Sprintf(`"t%d"`, len(f.all())), 1)
		held := f.do("ann", route, fmt.Sprintf(ownThread, "hi", "", ""))
		if strings.Count(held.body, commentBeforeCall) != 1 {
			t.Errorf("%s streamed %s", route, held.body)
		}
		records := f.readJSON("cho", "GET /v1/runs/"+held.run+"/records", "")
		if text := records.Get(`records.#(type=="model_call_finished").text`).Str; text != commentBeforeCall {
			t.Errorf("the approver reads %q in %s", text, records.Raw)
		}
		f.approveAndFinish(held.run)
		equal(t, "the answer", f.readJSON("ann", "GET /v1/runs/"+held.run, "").Get("text").Str, commentedAnswer)
	}
}

func TestCommentary_IsNotInTheOutput(t *testing.T) {
	t.Parallel()
	f := newCommentaryFixture(t, harness.NoApprovals, func(agent *spec.Spec) {
		agent.Name = "support"
		agent.OutputSchema = `{"type":"object"}`
	})
	got := f.say("ann", completions, "hi")
	hasCommentary := strings.Contains(got.body, commentBeforeCall) || strings.Contains(got.body, commentBeforeAnswer)
	if hasCommentary || !strings.Contains(got.body, fmt.Sprintf(`"content":%q`, commentedAnswer)) {
		t.Errorf("a client that expects JSON received %s", got.body)
	}
	equal(t, "the output", f.readJSON("ann", "GET /v1/runs/"+got.run, "").Get("output").Raw, commentedAnswer)
	equal(t, "the model's requests", len(f.model.Requests()), 2)
}

func TestCommentary_ThatARetryRewordsFollowsAsAParagraph(t *testing.T) {
	for _, test := range []struct {
		model  func(psych.Endpoint) psych.Model
		path   string
		broken []string
	}{
		{psych.Endpoint.OpenAIResponses, "/v1", []string{
			`{"type":"response.output_item.done","output_index":0,"item":{"type":"message","phase":"commentary","content":[{"type":"output_text","text":"Wait."}]}}`,
			`{"type":"response.output_item.added","output_index":1,"item":{"type":"function_call","call_id":"c","name":"crm__drop"}}`,
		}},
		{psych.Endpoint.Anthropic, "", brokenClaudeStream},
	} {
		f := &chatFixture{t: t, model: mcptest.NewModel(t), release: make(chan struct{})}
		f.model.Play(mcptest.Say(commentBeforeCall).And(mcptest.ModelCall{ID: "c", Name: "crm__drop", Arguments: "{}"}), mcptest.Say("Done."))
		var hasBroken atomic.Bool
		endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPost || hasBroken.Swap(true) {
				f.model.ServeHTTP(w, r)
				return
			}
			io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "text/event-stream")
			io.WriteString(w, "data: "+strings.Join(test.broken, "\n\ndata: ")+"\n\n")
			w.(http.Flusher).Flush()
			f.awaitRelease(r.Context())
			panic(http.ErrAbortHandler)
		}))
		t.Cleanup(endpoint.Close)
		f.serveLedger(test.model(psych.Endpoint{BaseURL: endpoint.URL + test.path}), harness.NoApprovals, func(agent *spec.Spec) { agent.Name = "support" })
		response := f.open("ann", completions, fmt.Sprintf(chatProtocols[completions], "hi", "", ""))
		text := ""
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			delta := streamedContent(lines.Text())
			text += delta
			if delta == "Wait." {
				close(f.release)
			}
		}
		response.Body.Close()
		equal(t, "the content", text, "Wait.\n\n"+commentBeforeCall+"\n\nDone.")
		equal(t, "the status", f.all()[0].Status, completed)
	}
}

func TestAnswer_ThatARetryChangesAfterAWriteInvitesNoRepeat(t *testing.T) {
	f := &chatFixture{t: t, model: mcptest.NewModel(t), release: make(chan struct{})}
	f.model.Play(mcptest.Say(commentBeforeCall).And(mcptest.ModelCall{ID: "c", Name: "crm__drop", Arguments: "{}"}), mcptest.Say("Done."))
	var requests atomic.Int32
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || requests.Add(1) != 2 {
			f.model.ServeHTTP(w, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		for _, event := range brokenClaudeStream {
			io.WriteString(w, "data: "+event+"\n\n")
		}
		w.(http.Flusher).Flush()
		f.awaitRelease(r.Context())
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(endpoint.Close)
	f.serveLedger(psych.Endpoint{BaseURL: endpoint.URL}.Anthropic(), harness.NoApprovals, func(agent *spec.Spec) { agent.Name = "support" })
	response := f.open("ann", completions, fmt.Sprintf(chatProtocols[completions], "hi", "", ""))
	defer response.Body.Close()
	stream := ""
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		stream += lines.Text()
		if strings.HasSuffix(streamedContent(lines.Text()), "Wait.") {
			close(f.release)
		}
	}
	if !strings.Contains(stream, "could repeat its writes") || strings.Contains(stream, "and repeat the request") {
		t.Errorf("the stream does not warn of the write: %s", stream)
	}
}

var brokenClaudeStream = []string{
	`{"type":"message_start","message":{"role":"assistant"}}`,
	`{"type":"content_block_start","index":0,"content_block":{"type":"text","text":""}}`,
	`{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"Wait."}}`,
}
