package clients_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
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
	version := harness.Agent(t, change, harness.ServerSpec(harness.NewLedger(t).Server))
	runtime := harness.Start(t, psych.Options{
		Store:     newStore(t),
		Model:     psych.Endpoint{BaseURL: f.model.URL()}.OpenAIResponses(),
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
	return f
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
