package servers_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func pageServer(t testing.TB) *mcptest.Server {
	const schema = `{"type":"object","properties":{"patch":{"type":"object"},"save":{"type":"boolean"},"n":{"type":"integer"},"status":{"enum":["open"]}}}`
	echo := func(_ context.Context, call mcptest.Call) mcptest.Result { return mcptest.Text(string(call.Arguments)) }
	return mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "edit", InputSchema: schema, Call: echo}, mcptest.Tool{Name: "pay", InputSchema: schema, Call: echo},
		mcptest.Tool{Name: "find", InputSchema: schema, Call: echo, Annotations: `{"readOnlyHint":true}`},
		mcptest.Tool{Name: "list", InputSchema: schema, Call: echo, Annotations: `{"readOnlyHint":true}`}))
}

func TestRepair_PrecedesTheRules(t *testing.T) {
	t.Parallel()
	rules := approval.Rules{Selectors: []string{}, Custom: []approval.Rule{
		{Name: "small", Tools: []string{"crm__edit"}, When: "has(args.n) && args.n > 100", Then: journal.VerdictDeny},
		{Name: "filtered", Tools: []string{"crm__list"}, When: "!has(args.status)", Then: journal.VerdictDeny},
	}}
	cases := []struct {
		tool, arguments string
		outcome         journal.Outcome
		want            string
	}{
		{"edit", `{"patch": "{\"title\":\"New\"}", "save": "true"}`, journal.OutcomeOK, `{"patch":{"title":"New"},"save":true}`},
		{"edit", `{"n":"101"}`, journal.OutcomeRefused, "small"},
		{"edit", `{"patch":"{\"a\":1,\"a\":2}"}`, journal.OutcomeRefused, "occurs twice"},
		{"edit", `{"save":"maybe","n":"007"}`, journal.OutcomeRefused, `; "save": `},
		{"find", `{"n":"1","status":"","save":null}`, journal.OutcomeOK, `{"n":1}`},
		{"edit", `{"n":1,"status":""}`, journal.OutcomeRefused, `omit "status"`},
		{"list", `{"status":""}`, journal.OutcomeRefused, `omit "status"`},
	}
	for _, preload := range []bool{true, false} {
		var calls []model.ToolCall
		for i, c := range cases {
			if calls = append(calls, harness.Call(fmt.Sprint(i), "crm__"+c.tool, c.arguments)); !preload {
				calls[i].Name, calls[i].Arguments = "call_tool", fmt.Sprintf(`{"server":"crm","tool":%q,"arguments":%q}`, c.tool, c.arguments)
			}
		}
		server := harness.ServerSpec(pageServer(t))
		server.Preload = &preload
		runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Ask(calls...), harness.Say("done"))), MCP: &psych.MCP{}, Approvals: rules})
		got := harness.RunAgent(t, runtime, harness.Agent(t, nil, server))
		for i, c := range cases {
			if finished := got.Finished[fmt.Sprint(i)]; finished.Outcome != c.outcome || !strings.Contains(finished.Result, c.want) {
				t.Errorf("preload %t: %s %s ended %s: %s", preload, c.tool, c.arguments, finished.Outcome, finished.Result)
			}
		}
		for _, started := range got.Started {
			if result := got.Finished[started.CallID].Result; string(started.Arguments) != result {
				t.Errorf("recorded %s, but sent %s", started.Arguments, result)
			}
		}
		if written, denied := got.Answers[0].ToolCalls[0].Arguments, got.Finished["1"].Arguments; written != calls[0].Arguments || string(denied) != `{"n":101}` {
			t.Errorf("the journal has the request %s and the denied call %s", written, denied)
		}
	}
}

func TestRepair_IsShownToTheApproverButSparesTheEdit(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	runtime := newRuntime(t, store, script{{ID: "c", Name: "s__pay", Arguments: `{"n":"5"}`}})
	run := toolStart(t, runtime, pageServer(t), "")
	if waits := toolMust(run.Wait(t.Context())).Waits; len(waits) != 1 || string(waits[0].Arguments) != `{"n":5}` {
		t.Fatalf("waits = %+v", waits)
	}
	if err := psych.NewRuns(store).Approve(t.Context(), run.ID(), "", "ann", psych.WithArguments([]byte(`{"n":"4"}`))); err == nil {
		t.Fatal("an edit that fails the schema was accepted")
	}
	if err := psych.NewRuns(store).Approve(t.Context(), run.ID(), "", "ann"); err != nil {
		t.Fatal(err)
	}
	if result := toolMust(toolMust(runtime.Resume(t.Context(), run.ID())).Wait(t.Context())); result.Text != `{"n":5}` {
		t.Errorf("resumed run: %+v", result)
	}
}

// The follow-up must also read the guard's note, and the arguments, exactly as the first Run did.
func TestGuard_AcceptsCorrectedCall(t *testing.T) {
	t.Parallel()
	var responses []model.Response
	for i, save := range []string{`"no"`, `"no"`, `"no"`, `"no"`, `false`} {
		responses = append(responses, harness.Ask(harness.Call(fmt.Sprint(i), "crm__find", `{"patch": {"a": "<b> \\u003c \u0026"}, "save": `+save+`}`)))
	}
	responses[0].Parts = []model.Part{{Type: model.PartState, State: []byte(`{"thought": "a < b"}`)}, {Type: model.PartToolCall}}
	playing, version := harness.Play(append(responses, harness.Say("done"), harness.Say("again"))...), harness.Agent(t, nil, harness.ServerSpec(pageServer(t)))
	options := psych.Options{Model: psych.UseModel(playing), MCP: &psych.MCP{}, Store: harness.NewStore(t)}
	run := toolMust(harness.Start(t, options).Start(t.Context(), harness.Acme, version, "go"))
	if got := harness.Follow(t, run).Finished; !strings.Contains(got["3"].Result, "that call is withheld") || got["4"].Outcome != journal.OutcomeOK {
		t.Errorf("the repeated call ended %+v, and the corrected one %+v", got["3"], got["4"])
	}
	harness.Follow(t, toolMust(harness.Start(t, options).Start(t.Context(), harness.Acme, version, "more", psych.Following(run.ID()))))
	var requests []string
	for len(playing.Requests) > 0 {
		requests = append(requests, fmt.Sprintf("%q", textsOf((<-playing.Requests).Messages)))
	}
	last, followUp := strings.TrimSuffix(requests[len(requests)-2], "]"), requests[len(requests)-1]
	if !strings.HasPrefix(followUp, last) || strings.Count(last, "that call is withheld") != 2 || !strings.Contains(last, `<b> \\\\u003c &`) {
		t.Errorf("the Run sent\n%s\nand its follow-up\n%s", last, followUp)
	}
}

func textsOf(messages []model.Message) (texts []string) {
	for _, message := range messages {
		texts = append(texts, message.Text)
		for _, call := range message.ToolCalls {
			texts = append(texts, call.Arguments)
		}
		for _, part := range message.Parts {
			texts = append(texts, string(part.State))
		}
	}
	return texts
}

func TestCall_ShowsReasonThatIsNotJSONRPC(t *testing.T) {
	t.Parallel()
	server := pageServer(t)
	server.On(mcptest.CallOf("find"), mcptest.Status(http.StatusConflict, "application/json", `{"message":"the record is locked"}`))
	server.On(mcptest.CallOf("list"), mcptest.Status(http.StatusBadRequest, "text/plain", strings.Repeat("x", 290)+" the-secret-token"))
	withKey := harness.ServerSpec(server)
	withKey.Credential = "key"
	playing := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`), harness.Call("b", "crm__list", `{}`)), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(playing), MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "the-secret-token"}}}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, withKey)).Finished
	if _, reason, _ := strings.Cut(got["a"].Result, "409 Conflict: "); gjson.Get(reason, "message").Str != "the record is locked" {
		t.Errorf("result = %s", got["a"].Result)
	}
	if result := got["b"].Result; !strings.Contains(result, "400 Bad Request: xxx") || strings.Contains(result, "the-sec") {
		t.Errorf("result = %s", result)
	}
}

func TestCall_ThatStallsLeavesTimeToAnswer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server, began := pageServer(t), time.Now()
		server.On("tools/call", mcptest.Hang())
		playing := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("It timed out."))
		runtime := harness.Start(t, psych.Options{Model: psych.UseModel(playing), MCP: &psych.MCP{}})
		got := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = 5 * time.Minute }, harness.ServerSpec(server)))
		if took := time.Since(began).Round(time.Minute); got.End.Text != "It timed out." || got.Finished["a"].Outcome != journal.OutcomeUnknown || took != 4*time.Minute {
			t.Errorf("after %s the call ended %+v, and the Run %+v", took, got.Finished["a"], got.End)
		}
	})
}

func TestOffer_SortsToolsButKeepsTheOrderWithinASchema(t *testing.T) {
	t.Parallel()
	var offered []string
	tools := []mcptest.Tool{{Name: "b", InputSchema: `{"required":["y","x"], "enum":[10,9,"a"]}`}, {Name: "a", InputSchema: `{"type":"object"}`}}
	for range 2 {
		playing := harness.Play(harness.Say("done"))
		runtime := harness.Start(t, psych.Options{Model: psych.UseModel(playing), MCP: &psych.MCP{}})
		harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(tools...)))))
		offered = append(offered, fmt.Sprintf("%s", (<-playing.Requests).Tools))
		tools = slices.Clone(tools)
		tools[0], tools[1] = tools[1], mcptest.Tool{Name: "b", InputSchema: `{"enum":["a",9,10],"required":["x","y"]}`}
	}
	want := []string{
		`[{crm__a  {"type":"object"}} {crm__b  {"required":["y","x"],"enum":[10,9,"a"]}}]`,
		`[{crm__a  {"type":"object"}} {crm__b  {"enum":["a",9,10],"required":["x","y"]}}]`,
	}
	if !slices.Equal(offered, want) {
		t.Errorf("offered = %q", offered)
	}
}
