package servers_test

import (
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/typescript"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

// checkLongCalls tests progress, a task and both kinds of elicitation on one transport.
func checkLongCalls(t *testing.T, runtime *psych.Runtime, server spec.Server) {
	got := ""
	expectResult(t, taskStart(t, runtime, server, "steps", psych.OnProgress(func(p psych.Progress) { got += p.Message + ";" })), "done")
	if got != "step;step;" {
		t.Errorf("progress: %s", got)
	}
	run := taskStart(t, runtime, server, "export")
	taskFirst[journal.TaskStarted](t, run)
	expectResult(t, run, "exported")
	expectResult(t, taskAnswer(t, runtime, taskStart(t, runtime, server, "ask_in_task"), "ann"), "ann 3")
	if got := taskFirst[journal.ToolCallFinished](t, taskStart(t, runtime, server, "ask")); !strings.Contains(got.Result, "session: run") {
		t.Errorf("a question in a shared session: %+v", got)
	}
	server.Session = spec.SessionRun
	one, two := taskStart(t, runtime, server, "ask"), taskStart(t, runtime, server, "ask")
	taskFirst[journal.Suspended](t, one)
	expectResult(t, taskAnswer(t, runtime, two, "two"), "two 3")
	expectResult(t, taskAnswer(t, runtime, one, "one"), "one 3")
}

func TestStdio_ProgressTasksAndElicitation(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "node")
	o := taskOptions(harness.NewStore(t))
	o.Launchers = map[string]launcher.Config{"local": {Command: typescript.StdioCommand(t), Sandbox: new(false)}}
	o.Tenants = map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}}
	checkLongCalls(t, harness.Start(t, o), spec.Server{Name: "s", Launcher: "local"})
}

func TestSSE_ProgressTasksAndElicitation(t *testing.T) {
	t.Parallel()
	server := typescript.Start(t, typescript.FirstTasksSSE)
	server.Order("release")
	definition := spec.Server{Name: "s", URL: server.Origin() + "/sse", Transport: messages.TransportSSE}
	checkLongCalls(t, harness.Start(t, taskOptions(harness.NewStore(t))), definition)
}

func TestProgram_ReceivesTaskResults(t *testing.T) {
	t.Parallel()
	testenv.Gate(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	server, older := sdkServer(t)
	server.Order("release")
	const program = `{"code":"print(await call_tool('s__export'), await call_tool('x__build'))"}`
	for _, store := range []journal.Store{nil, harness.NewStore(t)} {
		_, newer := newExtensionServer(t, working, completed)
		newer.Name = "x"
		o := taskOptions(store)
		o.Sandbox = box
		o.Model = psych.UseModel(scripted.Func(func(_ model.Request, turn int) (scripted.Turn, error) {
			if turn > 1 {
				return scripted.Turn{Text: "done"}, nil
			}
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: "run_code", Arguments: program}}}, nil
		}))
		version := harness.Agent(t, func(s *spec.Spec) { s.CodeExecution = &spec.CodeExecution{} }, older, newer)
		run, err := harness.Start(t, o).Start(harness.Timeout(t, time.Minute), harness.Acme, version, "go")
		check(t, err)
		var last journal.ToolCallFinished
		for record := range run.Records() {
			if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
				last = finished
			}
		}
		if last.Outcome != journal.OutcomeOK || !strings.Contains(last.Result, "exported built") {
			t.Errorf("durable %t: %+v", store != nil, last)
		}
	}
}
