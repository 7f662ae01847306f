package runs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func TestRun_RejectsInvalidCallsAndExecutesSiblings(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(
		harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") }),
		mcptest.Tool{Name: "drop", Annotations: `{"destructiveHint":true}`},
		mcptest.Tool{Name: "strict", Annotations: `{"readOnlyHint":true}`,
			InputSchema: `{"type":"object","properties":{"n":{"type":"integer"}},"required":["n"]}`},
		harness.Tool("secret", func(mcptest.Call) mcptest.Result { return mcptest.Text("leaked") }),
	))
	port := harness.Play(harness.Ask(
		harness.Call("good", "crm__find", `{"q":"x"}`),
		harness.Call("empty", "crm__find", ``),
		harness.Call("cut", "crm__find", `{"q":`),
		harness.Call("null", "crm__find", `null`),
		harness.Call("list", "crm__find", `[]`),
		harness.Call("twice", "crm__find", `{"q":"a"}{"q":"b"}`),
		harness.Call("typo", "crm__fnd", `{}`),
		harness.Call("nothing", "zzzzzzzzzzz", `{}`),
		harness.Call("ungranted", "crm__secret", `{}`),
		harness.Call("unfit", "crm__strict", `{"n":"one"}`),
	), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{
		Name: "crm", URL: server.URL(), Allow: []string{"find", "drop", "strict"},
	}))
	for id, want := range map[string]struct {
		outcome journal.Outcome
		kind    failure.Kind
		text    string
	}{
		"good":      {journal.OutcomeOK, "", "found"},
		"empty":     {journal.OutcomeOK, "", "found"},
		"cut":       {journal.OutcomeRefused, failure.KindInvalidArguments, "they are not JSON"},
		"null":      {journal.OutcomeRefused, failure.KindInvalidArguments, "they must be a JSON object"},
		"list":      {journal.OutcomeRefused, failure.KindInvalidArguments, "they must be a JSON object"},
		"twice":     {journal.OutcomeRefused, failure.KindInvalidArguments, "unexpected data after the JSON object"},
		"typo":      {journal.OutcomeRefused, failure.KindUnknownTool, "similar names: crm__find"},
		"nothing":   {journal.OutcomeRefused, failure.KindUnknownTool, `the tool "zzzzzzzzzzz" does not exist`},
		"ungranted": {journal.OutcomeRefused, failure.KindAccessDenied, "you are not permitted to use it"},
		"unfit":     {journal.OutcomeRefused, failure.KindInvalidArguments, "do not match its input schema"},
	} {
		outcome := got.Finished[id]
		kind := failure.Kind("")
		if outcome.Error != nil {
			kind = outcome.Error.Kind
		}
		if outcome.Outcome != want.outcome || kind != want.kind || !strings.Contains(outcome.Result, want.text) {
			t.Errorf("%s: got %s, %s, %q; want %s, %s, %q", id, outcome.Outcome, kind, outcome.Result, want.outcome, want.kind, want.text)
		}
	}
	if message := got.Finished["ungranted"].Error.Message; !strings.Contains(message, "the Spec does not grant it") {
		t.Errorf("the operator reads %q", message)
	}
	if len(got.Started) != 2 || got.End.State != journal.StateCompleted {
		t.Errorf("%d calls started and the run ended %s", len(got.Started), got.End.State)
	}
	if sent := server.Requests("tools/call"); len(sent) != 2 {
		t.Errorf("the server was sent %d calls", len(sent))
	}
	<-port.Requests
	history := (<-port.Requests).Messages
	var order []string
	for _, message := range history[2:] {
		order = append(order, message.CallID)
	}
	if want := []string{"good", "empty", "cut", "null", "list", "twice", "typo", "nothing", "ungranted", "unfit"}; !slices.Equal(order, want) {
		t.Errorf("the model reads the results in the order %q", order)
	}
}

func TestRun_UnreachableServerFailsRunUnlessOptional(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") })))
	closed := mcptest.NewHost(t, http.NotFoundHandler())
	good := spec.Server{Name: "crm", URL: server.URL()}
	gone := spec.Server{Name: "gone", URL: closed.URL() + "/mcp"}
	port := harness.Play(harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{}})

	required := harness.RunAgent(t, runtime, harness.Agent(t, nil, good, gone))
	if required.End.State != journal.StateFailed || required.End.Error.Kind != failure.KindMcpServerUnreachable ||
		!strings.Contains(required.End.Error.Message, "gone") || strings.HasSuffix(required.End.Error.Message, ":") {
		t.Errorf("the run ended %+v", required.End)
	}
	gone.Optional = true
	optional := harness.RunAgent(t, runtime, harness.Agent(t, nil, good, gone))
	if optional.End.State != journal.StateCompleted || optional.Turns[0].Servers[1].Reachable || optional.Turns[0].Servers[1].Reason == "" {
		t.Errorf("the run ended %+v over %+v", optional.End, optional.Turns)
	}
	if system := (<-port.Requests).System; !strings.Contains(system, "- gone: unavailable") {
		t.Errorf("the system prompt is %q", system)
	}
}

func TestOptional_ToleratesOnlyUnreachableServer(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "big", Description: strings.Repeat("x", 8000)}))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Say("done"))), MCP: &psych.MCP{MaxResponseBytes: 4096}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Optional: true}))
	if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindMcpResponseTooLarge {
		t.Errorf("the run ended %+v", got.End)
	}
	if err := runtime.SetMaxResponseBytes(1 << 20); err != nil {
		t.Fatal(err)
	}
	if got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()})); got.End.State != journal.StateCompleted {
		t.Errorf("with a higher limit the run ended %+v", got.End)
	}
	missing := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Credential: "none", Optional: true}))
	if missing.End.State != journal.StateFailed || missing.End.Error.Kind != failure.KindCredentialNotFound {
		t.Errorf("without its credential the run ended %+v", missing.End)
	}
}

func TestRun_SeesToolChangesInNextTurn(t *testing.T) {
	t.Parallel()
	find := harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") })
	added := harness.Tool("added", func(mcptest.Call) mcptest.Result { return mcptest.Text("new") })
	for name, revision := range map[string]mcptest.Option{"2026-07-28": mcptest.Modern(), "2025-06-18": mcptest.Legacy("2025-06-18")} {
		t.Run(name, func(t *testing.T) {
			server := mcptest.NewServer(t, revision, mcptest.Tools(find))
			port := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Ask(harness.Call("b", "crm__added", `{}`)), harness.Say("done"))
			runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{}})
			port.Before = func(turn int) {
				if turn == 0 {
					server.WaitStreams(1)
					server.SetTools(find, added)
					lists := len(server.Requests("tools/list"))
					server.NotifyToolsChanged()
					server.WaitFor("tools/list", lists+1)
					harness.WaitFor(t, func() bool {
						connections, err := runtime.Connections(t.Context(), "acme")
						return err == nil && len(connections) == 1 && connections[0].Tools == 2
					})
				}
			}
			got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()}))
			if len(got.Turns[0].Tools) != 1 || len(got.Turns[1].Tools) != 2 || got.Finished["b"].Result != "new" {
				t.Errorf("turns are %+v, the call ended %+v", got.Turns, got.Finished["b"])
			}
		})
	}
}

func TestRun_RechecksTenantPolicyAtCallTime(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
	port := harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{}})
	port.Before = func(turn int) {
		if turn == 0 {
			if err := runtime.SetTenants(map[string]psych.Tenant{"acme": {Allow: map[string][]string{"crm": {"other"}}}}); err != nil {
				t.Error(err)
			}
		}
	}
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()}))
	if outcome := got.Finished["a"]; outcome.Outcome != journal.OutcomeRefused || outcome.Error.Kind != failure.KindAccessDenied ||
		!strings.Contains(outcome.Error.Message, "the tenant does not permit it") || strings.Contains(outcome.Result, "tenant") {
		t.Errorf("the call ended %+v", outcome)
	}
	if len(got.Turns[0].Tools) != 1 || len(got.Turns[1].Tools) != 0 {
		t.Errorf("turns offered %+v", got.Turns)
	}
}

func TestCallTool_IsOnlyRouteToDeferredServer(t *testing.T) {
	t.Parallel()
	var tools []mcptest.Tool
	for i := range 120 {
		tools = append(tools, harness.Tool(fmt.Sprintf("tool_%03d", i), func(c mcptest.Call) mcptest.Result { return mcptest.Text("ran " + c.Tool) }))
	}
	tools = append(tools, mcptest.Tool{Name: "wipe", Description: "Wipes all."})
	server := mcptest.NewServer(t, mcptest.Tools(tools...), mcptest.Instructions("Many   tools\nfor many things."))
	port := harness.Play(harness.Ask(
		harness.Call("list", "list_tools", `{}`),
		harness.Call("search", "list_tools", `{"search":"tool_07 does"}`),
		harness.Call("info", "get_tool_info", `{"server":"big","tool":"tool_007"}`),
		harness.Call("denied info", "get_tool_info", `{"server":"big","tool":"wipe"}`),
		harness.Call("call", "call_tool", `{"server":"big","tool":"tool_007","arguments":{"q":"x"}}`),
		harness.Call("unfit", "call_tool", `{"server":"big","tool":"tool_007","arguments":{"q":7}}`),
		harness.Call("denied", "call_tool", `{"server":"big","tool":"wipe"}`),
		harness.Call("no server", "call_tool", `{"server":"small","tool":"x"}`),
		harness.Call("no tool", "call_tool", `{"server":"big","tool":"tool_999"}`),
		harness.Call("direct", "big__tool_007", `{}`),
	), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{BudgetChars: 1000}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "big", URL: server.URL(), Allow: []string{"tool_*"}}))
	for id, want := range map[string]string{
		"list":        "Tools 1 to 50 of 120; search, or continue with offset 50.",
		"search":      "big tool_070: Does tool_070.",
		"info":        `Input schema: {"type":"object","properties":{"q":{"type":"string"}}}`,
		"denied info": "big__wipe may not be called: you are not permitted to use it",
		"call":        "ran tool_007",
		"unfit":       "the arguments of big__tool_007 do not match its input schema",
		"denied":      "big__wipe may not be called: you are not permitted to use it",
		"no server":   `the server "small" does not exist; the servers are big`,
		"no tool":     `the tool "big__tool_999" does not exist`,
		"direct":      "use call_tool with server \"big\" and tool \"tool_007\"",
	} {
		if result := got.Finished[id].Result; !strings.Contains(result, want) {
			t.Errorf("%s: got %q, want %q", id, result, want)
		}
	}
	for id, name := range map[string]string{
		"list": "list_tools", "call": "big__tool_007", "unfit": "big__tool_007", "denied": "big__wipe",
		"no tool": "big__tool_999", "no server": "call_tool",
	} {
		if got.Finished[id].Name != name {
			t.Errorf("%s is recorded as %s", id, got.Finished[id].Name)
		}
	}
	if strings.Contains(got.Finished["list"].Result, "wipe") {
		t.Error("list_tools shows what may not be called")
	}
	if started := got.Started[len(got.Started)-1]; got.Finished["call"].Name != "big__tool_007" || started.Server != "big" || started.Tool != "tool_007" || string(started.Arguments) != `{"q":"x"}` {
		t.Errorf("the call is recorded as %+v", started)
	}
	request := <-port.Requests
	var names []string
	for _, shown := range request.Tools {
		names = append(names, shown.Name)
	}
	if !slices.Equal(names, []string{"list_tools", "get_tool_info", "call_tool"}) ||
		!strings.Contains(request.System, "- big (120 tools; use list_tools, get_tool_info and call_tool): Many tools for many things.") {
		t.Errorf("the model is shown %q and told %q", names, request.System)
	}
}

func TestCallTool_DoesNotBypassApproval(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "drop", Annotations: `{"destructiveHint":true}`}))
	port := harness.Play(harness.Ask(harness.Call("a", "call_tool", `{"server":"crm","tool":"drop"}`)), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), MCP: &psych.MCP{}, Approvals: approval.Rules{Selectors: []string{"@destructive"}}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Preload: new(false)}))
	if outcome := got.Finished["a"]; outcome.Outcome != journal.OutcomeRefused || outcome.Error.Kind != failure.KindApprovalDenied || outcome.Name != "crm__drop" {
		t.Errorf("the call ended %+v", outcome)
	}
}

func TestHostToolsRunWithTypedArguments(t *testing.T) {
	t.Parallel()
	type order struct {
		ID string `json:"id" jsonschema:"the order's number"`
	}
	type status struct {
		State string `json:"state"`
	}
	lookup := psych.NewTool("lookup_order", "Finds an order.", func(_ context.Context, scope messages.Scope, in order) (status, error) {
		switch in.ID {
		case "panic":
			panic("boom")
		case "mute":
			return status{}, errors.New("")
		case "bad":
			return status{}, errors.New("no such order")
		}
		return status{State: scope.Tenant + " shipped " + in.ID}, nil
	}).ReadOnly()
	port := harness.Play(harness.Ask(
		harness.Call("a", "lookup_order", `{"id":"7"}`), harness.Call("b", "lookup_order", `{}`),
		harness.Call("c", "lookup_order", `{"id":"panic"}`), harness.Call("d", "lookup_order", `{"id":"bad"}`),
		harness.Call("e", "lookup_order", `{"id":"mute"}`),
	), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), Tools: []psych.HostTool{lookup}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"lookup_order"} }))
	if a := got.Finished["a"]; a.Outcome != journal.OutcomeOK || a.Result != `{"state":"acme shipped 7"}` || string(a.Structured) != a.Result {
		t.Errorf("a ended %+v", a)
	}
	if b := got.Finished["b"]; b.Outcome != journal.OutcomeRefused || b.Error.Kind != failure.KindInvalidArguments {
		t.Errorf("b ended %+v", b)
	}
	if c := got.Finished["c"]; c.Outcome != journal.OutcomeError || c.Error.Kind != failure.KindInternal || strings.Contains(c.Result, "boom") {
		t.Errorf("c ended %+v", c)
	}
	if d := got.Finished["d"]; d.Outcome != journal.OutcomeError || d.Result != "no such order" {
		t.Errorf("d ended %+v", d)
	}
	if e := got.Finished["e"]; e.Outcome != journal.OutcomeError || e.Result != "tool lookup_order failed without an error message" {
		t.Errorf("e ended %+v", e)
	}
	var schema map[string]any
	if err := json.Unmarshal((<-port.Requests).Tools[0].InputSchema, &schema); err != nil || schema["type"] != "object" {
		t.Errorf("the schema is %v (%v)", schema, err)
	}
}

func TestRuntime_RejectsInvalidSetup(t *testing.T) {
	t.Parallel()
	server := spec.Server{Name: "crm", URL: "https://mcp.example.com/"}
	bare := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play())})
	if err := bare.Register(harness.Agent(t, nil, server)); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("without a pool: %v", err)
	}
	if err := bare.Register(harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"unknown"} })); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("without the host tool: %v", err)
	}
	if _, err := bare.Start(t.Context(), messages.Scope{}, harness.Agent(t, nil), "x"); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("without a scope: %v", err)
	}
	same := psych.NewTool("same", "", func(context.Context, messages.Scope, struct{}) (string, error) { return "", nil })
	if _, err := psych.New(psych.Options{Tools: []psych.HostTool{same, same}}); failure.KindOf(err) != failure.KindNameConflict {
		t.Errorf("with one name twice: %v", err)
	}
	if _, err := psych.New(psych.Options{Approvals: approval.Rules{Selectors: []string{"@all"}}}); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("with a bad selector: %v", err)
	}
}

func TestRun_FailsOnLimitAndAbortsOnCancel(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		hang := make(chan struct{})
		t.Cleanup(func() { close(hang) })
		server := mcptest.NewServer(t, mcptest.Tools(
			harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") }),
			mcptest.Tool{Name: "hang", Annotations: `{"readOnlyHint":true}`, Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
				select {
				case <-ctx.Done():
				case <-hang:
				}
				return mcptest.Text("late")
			}},
		))
		crm := spec.Server{Name: "crm", URL: server.URL()}
		again := harness.Ask(harness.Call("", "crm__find", `{}`))
		limited := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(again, again, again)), MCP: &psych.MCP{}})
		got := harness.RunAgent(t, limited, harness.Agent(t, func(s *spec.Spec) { s.Limits.MaxTurns = 2 }, crm))
		if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindTurnLimit || len(got.Turns) != 2 {
			t.Errorf("the limited run ended %+v after %d turns", got.End, len(got.Turns))
		}
		lost := harness.Ask(harness.Call("", "nothing", `{}`))
		hopeless := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(lost, lost, lost, lost, lost, lost, lost)), MCP: &psych.MCP{}})
		if got := harness.RunAgent(t, hopeless, harness.Agent(t, nil, crm)); got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindModelError || len(got.Turns) != 5 {
			t.Errorf("the hopeless run ended %+v after %d turns", got.End, len(got.Turns))
		}
		hanging := harness.Ask(harness.Call("a", "crm__hang", `{}`), harness.Call("b", "crm__find", `{}`))
		slow := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(hanging)), MCP: &psych.MCP{CallTimeout: time.Hour}})
		got = harness.RunAgent(t, slow, harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = 4 * time.Second }, crm))
		if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindDeadlineExceeded ||
			got.Finished["a"].Outcome != journal.OutcomeUnknown || got.Finished["b"].Outcome != journal.OutcomeOK {
			t.Errorf("the late run ended %+v, its calls %+v", got.End, got.Finished)
		}
		calls := len(server.Requests(mcptest.CallOf("hang")))
		run, err := slow.Start(t.Context(), harness.Acme, harness.Agent(t, nil, crm), "go")
		if err != nil {
			t.Fatal(err)
		}
		server.WaitFor(mcptest.CallOf("hang"), calls+1)
		run.Cancel()
		if got := harness.Follow(t, run); got.End.State != journal.StateAborted || got.End.Error.Kind != failure.KindCancelled || got.Finished["a"].Outcome != journal.OutcomeUnknown {
			t.Errorf("the cancelled run ended %+v, its calls %+v", got.End, got.Finished)
		}
		if _, err := run.Wait(t.Context()); failure.KindOf(err) != failure.KindCancelled {
			t.Errorf("waiting returned %v", err)
		}
	})
}

func TestRun_FailsOnTruncatedResponse(t *testing.T) {
	t.Parallel()
	endpoint := mcptest.NewModel(t, mcptest.Say("The answer is").Finishes("length"))
	runtime := harness.Start(t, psych.Options{Model: psych.OpenAI(endpoint.URL(), nil)})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil))
	if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindModelError || got.End.Text != "" ||
		got.Answers[0].Text != "The answer is" || got.Answers[0].Cut == "" {
		t.Errorf("the run ended %+v after %+v", got.End, got.Answers)
	}
}

// The calls of a truncated response may lack arguments and so do more than intended. The model receives an
// error and may retry.
func TestRun_RejectsCallsOfTruncatedResponse(t *testing.T) {
	t.Parallel()
	tools := harness.NewLedger(t)
	cut := harness.Ask(harness.Call("a", "crm__drop", `{"older_than":"2020"}`), harness.Call("b", "crm__drop", ""))
	cut.Cut = "the answer was cut because it reached the model's length limit"
	model := harness.Play(cut, harness.Ask(harness.Call("c", "crm__drop", `{"older_than":"2020"}`)), harness.Say("done"))
	transcript := harness.RunAgent(t, harness.Start(t, psych.Options{Model: psych.UseModel(model), MCP: &psych.MCP{}, Approvals: harness.NoApprovals}), harness.Agent(t, nil, harness.ServerSpec(tools.Server)))
	for id, outcome := range map[string]journal.Outcome{"a": journal.OutcomeRefused, "b": journal.OutcomeRefused, "c": journal.OutcomeOK} {
		if got := transcript.Finished[id]; got.Outcome != outcome {
			t.Errorf("call %s ended %+v", id, got)
		}
	}
	if tools.Ran() != [3]int32{0, 0, 1} || transcript.End.State != journal.StateCompleted {
		t.Errorf("tools have run %v times, and the run is %+v", tools.Ran(), transcript.End)
	}
}
