package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

// newSandbox returns a working sandbox. Without one it skips the test, or fails it in CI.
func newSandbox(t testing.TB, limits sandbox.Limits) sandbox.Sandbox {
	t.Helper()
	testenv.Gate(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{Limits: limits})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	return box
}

func withSandbox(t testing.TB) func(*psych.Options) {
	box := newSandbox(t, sandbox.Limits{})
	return func(o *psych.Options) { o.Sandbox = box }
}

func suspendOnApproval(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend }

func runCodeCall(id, text string) model.ToolCall {
	arguments, _ := json.Marshal(map[string]string{"code": text})
	return harness.Call(id, "run_code", string(arguments))
}

func withSchema(of mcptest.Tool, schema string) mcptest.Tool {
	of.InputSchema = schema
	return of
}

func asWriteTool(of mcptest.Tool) mcptest.Tool {
	of.Annotations = `{"destructiveHint":false}`
	return of
}

// nestedCalls returns the start records of a program's calls in order, and their outcomes by ID.
func nestedCalls(records []journal.Record, parent string) (started []journal.ToolCallStarted, finished map[string]journal.ToolCallFinished) {
	finished = map[string]journal.ToolCallFinished{}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			if entry.ParentCallID == parent {
				started = append(started, entry)
			}
		case journal.ToolCallFinished:
			if entry.ParentCallID == parent {
				finished[entry.CallID] = entry
			}
		}
	}
	return started, finished
}

// runProgram runs one program to completion and returns the result that the model receives.
func runProgram(t *testing.T, store journal.Store, runtime *psych.Runtime, version spec.Version) (gjson.Result, journal.ToolCallFinished, []journal.Record) {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, "go")
	if err != nil {
		t.Fatal(err)
	}
	result, err := run.Wait(t.Context())
	if err != nil || result.State != journal.StateCompleted {
		t.Fatalf("the run is %+v (%v)", result, err)
	}
	finished := outcomesOf(t, store, run.ID())["p"]
	return gjson.Parse(finished.Result), finished, recordsOf(t, store, run.ID())
}

// Forty calls are recorded as children of one run_code call and take one turn. They use the Run's connection
// and token.
func TestProgram_NestsCallsUnderRunCode(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	server := mcptest.NewServer(t, mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
		return []mcptest.Tool{withSchema(harness.Tool("lookup", func(c mcptest.Call) mcptest.Result {
			return mcptest.Text("price of " + gjson.GetBytes(c.Arguments, "sku").String())
		}), `{"type":"object","properties":{"sku":{"type":"string"}},"required":["sku"]}`)}, token == "ours"
	}))
	playing := harness.Play(harness.Ask(runCodeCall("p", `
rows = await asyncio.gather(*[crm__lookup(sku=f"S{n}") for n in range(40)])
print(len(rows), rows[0], rows[39])
len(set(rows))`)), harness.Say("done"))
	runtime := newDurableRuntime(t, store, psych.UseModel(playing), func(o *psych.Options) {
		withSandbox(t)(o)
		o.MCP.Secrets = harness.Secrets{"acme": {"token": "ours"}}
	})
	version := harness.Agent(t, harness.WithPrograms(nil), spec.Server{Name: "crm", URL: server.URL(), Credential: "token"})
	read, finished, records := runProgram(t, store, runtime, version)
	if finished.Outcome != journal.OutcomeOK || read.Get("value").Int() != 40 || read.Get("stdout").String() != "40 price of S0 price of S39\n" ||
		read.Get("calls").Int() != 40 || finished.ParentCallID != "" {
		t.Errorf("%+v", finished)
	}
	started, ended := nestedCalls(records, "p")
	if len(started) != 40 || len(ended) != 40 || started[0].Server != "crm" || started[0].Tool != "lookup" || started[0].Name != "crm__lookup" {
		t.Errorf("%d started, %d ended: %+v", len(started), len(ended), started[0])
	}
	for id, one := range ended {
		if one.Outcome != journal.OutcomeOK || !strings.HasPrefix(id, "p/") {
			t.Errorf("%s: %+v", id, one)
		}
	}
	turns := 0
	for _, record := range records {
		if record.Entry.Type() == journal.TypeTurnStarted {
			turns++
		}
	}
	if turns != 2 {
		t.Errorf("%d turns", turns)
	}
}

func TestProgram_HasSameToolAccessAsRun(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	crm := mcptest.NewServer(t, mcptest.Tools(
		harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found") }),
		harness.Tool("typed", func(mcptest.Call) mcptest.Result {
			return mcptest.Raw(`{"content":[{"type":"text","text":"{\"n\":7}"}],"structuredContent":{"n":7}}`)
		}),
		harness.Tool("says no", func(mcptest.Call) mcptest.Result { return mcptest.ToolError("no such order") }),
		harness.Tool("lost", func(mcptest.Call) mcptest.Result { return mcptest.Text("lost") }),
		harness.Tool("secret", func(mcptest.Call) mcptest.Result { return mcptest.Text("secret") }),
		withSchema(harness.Tool("strict", func(mcptest.Call) mcptest.Result { return mcptest.Text("strict") }),
			`{"type":"object","properties":{"q":{"type":"integer"}},"required":["q"]}`),
		asWriteTool(harness.Tool("write", func(mcptest.Call) mcptest.Result { return mcptest.Text("written") })),
	))
	crm.On(mcptest.CallOf("lost"), mcptest.Execute().Then(mcptest.Reset()))
	docs := mcptest.NewServer(t, mcptest.Tools(harness.Tool("list-repos", func(mcptest.Call) mcptest.Result { return mcptest.Text("repos") })))
	host := psych.NewTool("lookup_order", "Look up.", func(_ context.Context, scope messages.Scope, in struct {
		N int `json:"n"`
	}) (map[string]any, error) {
		return map[string]any{"order": in.N, "for": scope.Tenant}, nil
	}).ReadOnly()
	for name, test := range map[string]struct{ code, value string }{
		"a text":                     {`await crm__find()`, `"found"`},
		"a value":                    {`(await crm__typed())["n"]`, `7`},
		"host tool":                  {`await lookup_order(n=7)`, `{"for":"acme","order":7}`},
		"on demand":                  {`await call_tool("docs__list-repos")`, `"repos"`},
		"tool error":                 {catchingProgram(`call_tool("%s")`, "says no"), `["McpToolError","no such order"]`},
		"lost response":              {catchingProgram(`crm__lost()`), `["OutcomeUnknown",ANY]`},
		"what the tenant forbids":    {catchingProgram(`call_tool("crm__secret")`), `["AccessDenied","crm__secret may not be called: you are not permitted to use it"]`},
		"unknown tool":               {catchingProgram(`call_tool("crm__fnd")`), `["UnknownTool","the tool \"crm__fnd\" does not exist; similar names: crm__find"]`},
		"itself":                     {catchingProgram(`call_tool("run_code", code="1")`), `["UnknownTool","run_code cannot be called by a program"]`},
		"call_tool":                  {catchingProgram(`call_tool("call_tool", server="crm", tool="find")`), `["UnknownTool","call_tool cannot be called by a program"]`},
		"arguments that do not fit":  {catchingProgram(`crm__strict(q="x")`), `["InvalidArguments",ANY]`},
		"arguments of another form":  {catchingProgram(`call_tool("crm__find", [1])`), `"TypeError"`},
		"needs approval":             {catchingProgram(`crm__write()`), `["approval_required_in_program","crm__write requires approval, which a program cannot wait for; it was not called: call it yourself, outside of a program"]`},
		"a search":                   {`await list_tools(search="repos")`, `"docs__list-repos(q=...): Does list-repos.\n"`},
		"a schema":                   {`"Input schema: " in await get_tool_info("docs__list-repos")`, `true`},
		"a schema by server":         {`(await get_tool_info(server="docs", tool="list-repos"))[:17]`, `"docs__list-repos "`},
		"a schema of what is hidden": {catchingProgram(`get_tool_info("crm__secret")`), `["AccessDenied",ANY]`},
	} {
		t.Run(name, func(t *testing.T) {
			runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", test.code)), harness.Say("done"))), func(o *psych.Options) {
				withSandbox(t)(o)
				o.Tools = []psych.HostTool{host}
				o.Tenants = map[string]psych.Tenant{"acme": {Allow: map[string][]string{
					"crm": {"find", "typed", "says no", "lost", "strict", "write"}, "docs": {"*"},
				}}}
			})
			docsServer := harness.ServerSpec(docs)
			docsServer.Name, docsServer.Preload = "docs", new(false)
			version := harness.Agent(t, func(s *spec.Spec) {
				harness.WithPrograms(nil)(s)
				s.Tools = []string{"lookup_order"}
			}, harness.ServerSpec(crm), docsServer)
			read, finished, records := runProgram(t, store, runtime, version)
			got := read.Get("value").Raw
			before, after, open := strings.Cut(test.value, "ANY")
			if finished.Outcome != journal.OutcomeOK || got != test.value && !(open && strings.HasPrefix(got, before) && strings.HasSuffix(got, after)) {
				t.Errorf("got %s, want %s: %s", got, test.value, finished.Result)
			}
			started, ended := nestedCalls(records, "p")
			if name != "arguments of another form" && len(ended) != 1 {
				t.Errorf("%+v", ended)
			}
			for _, one := range ended {
				if (one.Outcome == journal.OutcomeRefused) != (len(started) == 0) {
					t.Errorf("%+v was started: %+v", one, started)
				}
			}
		})
	}
}

// catchingProgram returns a program that makes a call and returns its error.
func catchingProgram(call string, tool ...string) string {
	if len(tool) > 0 {
		call = fmt.Sprintf(call, narrow.PublicName("crm", tool[0]))
	}
	return "try:\n    return await " + call + "\nexcept ToolError as error:\n    return [error.kind, error.message]\nexcept Exception as error:\n    return type(error).__name__"
}

func TestProgram_ReportsUnreachableServer(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	// A call that is sent on an idle connection just as the server closes it has an unknown outcome, so leave none open.
	server.On(mcptest.Any, mcptest.Header("Connection", "close"))
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", "import time\nawait lookup()\n"+catchingProgram("crm__read()"))), harness.Say("done"))), func(o *psych.Options) {
		withSandbox(t)(o)
		o.Tools = []psych.HostTool{psych.NewTool("lookup", "Stop it.", func(context.Context, messages.Scope, struct{}) (string, error) {
			server.Stop()
			return "", nil
		}).ReadOnly()}
	})
	// The next turn may list the tools again, which fails the Run unless the server is optional.
	crm := harness.ServerSpec(server.Server)
	crm.Optional = true
	version := harness.Agent(t, func(s *spec.Spec) { harness.WithPrograms(nil)(s); s.Tools = []string{"lookup"} }, crm)
	read, _, _ := runProgram(t, store, runtime, version)
	if read.Get("value.0").String() != "McpServerUnreachable" {
		t.Errorf("%s", read.Raw)
	}
}

// Bindings restrict a program's calls, and the result lists the bound tools that do not exist.
func TestProgram_ReportsUnavailableBindings(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	version := harness.Agent(t, harness.WithPrograms(func(code *spec.CodeExecution) {
		code.Bindings = []string{"crm__read", "crm__gone", "crm__n*", "docs__list"}
	}), harness.ServerSpec(server.Server))
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", `
try:
    await call_tool("crm__drop")
except ToolError as error:
    return [await crm__read(), error.kind, await list_tools()]`)), harness.Say("done"))), withSandbox(t))
	read, _, _ := runProgram(t, store, runtime, version)
	if got := read.Get("unavailable_bindings").Raw; got != `["crm__gone","docs__list"]` {
		t.Errorf("%s", read.Raw)
	}
	if got := read.Get("value").Raw; got != `["read done","AccessDenied","crm__read(q=...): Does read.\n"]` {
		t.Errorf("%s", read.Raw)
	}
}

func TestProgram_FailsCallThatNeedsInput(t *testing.T) {
	t.Parallel()
	office := newOrderServer(t, `{"readOnlyHint":true}`)
	for _, elicits := range []bool{true, false} {
		store := harness.NewStore(t)
		runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", catchingProgram("crm__order()"))), harness.Say("done"))), func(o *psych.Options) {
			withSandbox(t)(o)
			o.MCP.Elicitation = elicits
		})
		read, _, records := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(office.Server)))
		if read.Get("value.0").String() != "input_required_in_program" || !strings.Contains(read.Get("value.1").String(), "call it yourself") {
			t.Errorf("%s", read.Raw)
		}
		if _, ended := nestedCalls(records, "p"); ended["p/1"].Outcome != journal.OutcomeError || ended["p/1"].Error.Kind != failure.KindInputRequiredInProgram {
			t.Errorf("%+v", ended)
		}
	}
}

func TestProgram_ReturnsErrorsToModel(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	for name, test := range map[string]struct{ code, member, want, message string }{
		"a page":       {"print('<a href=\"/?a&b\">')\nraise ValueError('<')", "stdout", `<a href="/?a&b">`, "the program raised ValueError: <"},
		"an exception": {"print('a')\nraise ValueError('no')", "traceback", "ValueError: no", "the program raised ValueError: no"},
		"a syntax":     {"if", "traceback", "SyntaxError", "the program raised SyntaxError: invalid syntax"},
		"an error of a tool": {
			"await call_tool('nothing')", "traceback", "ToolError: nothing: UnknownTool", "the program raised ToolError: nothing: UnknownTool: ",
		},
		"time":   {"await asyncio.sleep(60)", "limit", "wall time", "the program exceeded its wall time limit"},
		"work":   {"while True: pass", "limit", "processor time", "the program exceeded its processor time limit"},
		"output": {"print('x' * 20000)", "limit", "output", "the program exceeded its output limit"},
		"calls":  {"for i in range(4): await crm__read()", "limit", "calls", "the program exceeded its calls limit"},
		"death":  {"import os\nos.kill(os.getpid(), 9)", "died", "killed", "the interpreter exited before the program finished (killed)"},
	} {
		// Only the case that tests the wall time limit may reach it, however busy the machine is.
		limits := sandbox.Limits{Wall: time.Minute, CPU: time.Second, Output: 10_000, Calls: 3}
		if name == "time" {
			limits.Wall = 3 * time.Second
		}
		box := newSandbox(t, limits)
		runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", test.code)), harness.Say("done"))), func(o *psych.Options) { o.Sandbox = box })
		read, finished, _ := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server)))
		if finished.Outcome != journal.OutcomeError || finished.Error.Kind != failure.KindProgramError ||
			!strings.Contains(read.Get(test.member).String(), test.want) || !strings.HasPrefix(finished.Error.Message, test.message) ||
			strings.Contains(finished.Result, `\u00`) {
			t.Errorf("%s: %+v %+v", name, finished, finished.Error)
		}
	}
}

// The model may retry a failed program, so the result lists the calls that already took effect.
func TestProgram_FailureListsSideEffects(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	server.On(mcptest.CallOf("drop"), mcptest.Execute().Then(mcptest.Reset()))
	for ending, want := range map[string]string{
		"raise ValueError('no')": `["crm__write {\"n\":1}","crm__drop {} (outcome unknown)"]`,
		"'all is well'":          "",
	} {
		runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", `
await crm__read()
await crm__write(n=1)
try:
    await crm__drop()
except ToolError:
    pass
`+ending)), harness.Say("done"))), func(o *psych.Options) { withSandbox(t)(o); o.Approvals = harness.NoHolds })
		if read, _, _ := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server))); read.Get("took_effect").Raw != want {
			t.Errorf("%s: %s", ending, read.Raw)
		}
	}
}

func TestProgram_RunContinuesWithoutSandbox(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		box  sandbox.Sandbox
		want string
	}{
		"none":           {nil, "cannot run programs: no sandbox is configured"},
		"one that fails": {bubblewrap.New(bubblewrap.Options{Bwrap: "/nowhere/bwrap"}), "cannot run programs: /nowhere/bwrap is not installed"},
	} {
		store, server := harness.NewStore(t), harness.NewLedger(t)
		runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", "1"), harness.Call("r", "crm__read", `{}`)), harness.Say("done"))), func(o *psych.Options) {
			o.Sandbox = test.box
		})
		_, finished, records := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server.Server)))
		if finished.Outcome != journal.OutcomeRefused || !strings.HasPrefix(finished.Error.Message, test.want) || server.Ran()[0] != 1 {
			t.Errorf("%s: %+v, %v", name, finished.Error, server.Ran())
		}
		if started, _ := nestedCalls(records, "p"); len(started) > 0 {
			t.Errorf("%s: %+v", name, started)
		}
	}
}

func TestProgram_LargeResultIsReadInParts(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	playing := harness.Play(
		harness.Ask(runCodeCall("p", `"\n".join(f"line {n}" for n in range(20000))`)),
		harness.Ask(runCodeCall("q", `await read_tool_output(handle="p", grep="line 1999[89]")`), harness.Call("o", "read_tool_output", `{"handle":"p","offset":10,"limit":10}`)),
		harness.Say("done"))
	runtime := newDurableRuntime(t, store, psych.UseModel(playing), withSandbox(t))
	_, _, records := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil)))
	started, ended := nestedCalls(records, "q")
	if len(started) != 1 || started[0].Name != "read_tool_output" || !strings.Contains(ended["q/1"].Result, "line 19999") {
		t.Errorf("%+v %+v", started, ended)
	}
	for _, request := range []int{0, 1, 2} {
		asked := <-playing.Requests
		if request == 1 && !strings.Contains(asked.Messages[2].Text, `read_tool_output with handle "p"`) {
			t.Errorf("the model reads %.300q", asked.Messages[2].Text)
		}
	}
}

// Calls still in flight when a program exits get a grace period, and each gets an outcome.
func TestProgram_UnawaitedCallsGetOutcome(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("slow", nil), harness.Tool("never", nil), harness.Tool("last", nil)))
	// The program exits when its last call returns, which is only after the other two have reached the server.
	slowArrived, neverArrived := make(chan struct{}), make(chan struct{})
	exiting := make(chan struct{})
	announceExit := mcptest.Do("announcing the exit", func(*mcptest.Exchange) { close(exiting) })
	server.On(mcptest.CallOf("last"), mcptest.Until(slowArrived).Then(mcptest.Until(neverArrived), announceExit))
	server.On(mcptest.CallOf("slow"), mcptest.Tell(slowArrived).Then(mcptest.Until(exiting), mcptest.Delay(500*time.Millisecond)))
	server.On(mcptest.CallOf("never"), mcptest.Tell(neverArrived).Then(mcptest.Hang()))
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", `
asyncio.create_task(crm__slow())
asyncio.create_task(crm__never())
await asyncio.create_task(crm__last())`)), harness.Say("done"))), withSandbox(t))
	_, finished, records := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil), harness.ServerSpec(server)))
	_, ended := nestedCalls(records, "p")
	if finished.Outcome != journal.OutcomeOK || ended["p/1"].Outcome != journal.OutcomeOK || ended["p/2"].Outcome != journal.OutcomeUnknown {
		t.Errorf("%+v %+v", finished, ended)
	}
}
