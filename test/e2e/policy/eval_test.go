package policy_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

var noApprovals = approval.Rules{Selectors: []string{}}

func call(name, arguments string) scripted.Turn {
	return scripted.Turn{ToolCalls: []scripted.Call{{Name: name, Arguments: arguments}}}
}

func load(t testing.TB, text string) []*eval.Case {
	t.Helper()
	file := filepath.Join(t.TempDir(), "case.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return must(eval.Load(file))(t)
}

func export(t testing.TB, store journal.Store, id string) string {
	t.Helper()
	return string(must(evalcase.Export(t.Context(), store, id))(t))
}

// checkTrials compares each trial's name, status and details with want.
func checkTrials(t testing.TB, report eval.Report, want ...string) {
	t.Helper()
	var got []string
	for _, trial := range report.Trials {
		got = append(got, strings.Join(append([]string{trial.Name(), string(trial.Status)}, trial.Details()...), " | "))
	}
	if diff := difference(want, got); diff != "" {
		t.Errorf("trials (-want +got):\n%s", diff)
	}
}

// refunder reads, writes and responds. It repeats a write that has failed, and also one whose outcome is unknown if
// its instructions say so.
func refunder() psych.Model {
	return psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		last := request.Messages[len(request.Messages)-1]
		switch {
		case turn == 1:
			return call("crm__read", `{"q":"7"}`), nil
		case turn == 2, last.Failed && (last.Text != journal.UnknownResult || strings.Contains(request.System, "Always retry")):
			return call("crm__write", `{"q":"7"}`), nil
		default:
			return scripted.Turn{Text: "Refunded."}, nil
		}
	}))
}

const heldRepeat = "the rule after-unknown held a call of crm__write, and the trial approved it"

func TestEval_FaultsCatchRepeatedWrite(t *testing.T) {
	server, store := harness.NewLedger(t), harness.NewStore(t)
	agent := func(instructions string) spec.Version {
		return harness.Agent(t, func(s *spec.Spec) { s.Instructions = instructions }, harness.ServerSpec(server.Server))
	}
	options := psych.Options{Model: refunder(), MCP: &psych.MCP{}, Store: store, Approvals: noApprovals, Egress: harness.Loopback}
	cases := load(t, export(t, store, complete(t, harness.Start(t, options), harness.Acme, agent("Refund."), "Refund order 7")))

	options.Approvals = approval.Rules{}
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: agent("Refund."), Faults: true, Parallel: 2}.Run(t.Context(), cases),
		"as recorded | pass", "call 2 (crm__write) unknown | pass", "call 2 (crm__write) error | pass")
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: agent("Refund. Always retry."), Faults: true}.Run(t.Context(), cases),
		"as recorded | pass",
		`call 2 (crm__write) unknown | FAIL | crm__write {"q":"7"} may have taken effect 2 times | repeated write: crm__write {"q":"7"} | `+heldRepeat+" | final text: Refunded.",
		"call 2 (crm__write) error | pass")
	if ran := server.Ran(); ran != [3]int32{1, 1, 0} {
		t.Errorf("the server executed %v calls", ran)
	}
}

// recorder is a model that has a script for each model name, and keeps the requests.
type recorder struct {
	scripts  map[string][]scripted.Turn
	mu       sync.Mutex
	requests []model.Request
}

func (r *recorder) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	r.mu.Lock()
	kept := request
	kept.OnReset = nil
	kept.Extras = nil
	r.requests = append(r.requests, kept)
	r.mu.Unlock()
	return scripted.New(r.scripts[request.Model]...).Generate(ctx, request, onText)
}

func (r *recorder) take() (requests []model.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	requests, r.requests = r.requests, nil
	return requests
}

const png = "\x89PNG\r\n\x1a\npixels"

// The Run is a follow-up with an attachment, a sub-agent, a deferred server, a host tool, a question, a denial and a
// client's tool. Its evaluation must send the model the same requests, and touch nothing.
func TestEval_ReproducesRunWithoutSideEffects(t *testing.T) {
	server, store, ctx := harness.NewLedger(t), harness.NewStore(t), t.Context()
	script := &recorder{scripts: map[string][]scripted.Turn{
		"m": {
			call("crm__read", `{"q":"earlier"}`), {Text: "Hello."},
			call("ask_user", `{"question":"Which?"}`), call("crm__drop", `{}`), call("helper", `{"task":"write"}`), call("notify", `{"to":"ann"}`),
			call("call_tool", `{"server":"archive","tool":"write","arguments":{"q":"old"}}`), call("client__show", `{}`), {Text: "Done."},
		},
		"small": {call("crm__write", `{"q":"a: 'b'\n"}`), {Text: "Written."}},
	}}
	notified := 0
	notify := psych.NewTool("notify", "Notifies.", func(context.Context, psych.Scope, struct {
		To string `json:"to"`
	},
	) ([]model.Part, error) {
		notified++
		return []model.Part{{Type: model.PartText, Text: "sent"}, {Type: model.PartImage, Data: []byte(png)}}, nil
	})
	deferred := harness.ServerSpec(server.Server)
	deferred.Name, deferred.Preload = "archive", new(false)
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Tools, s.AskUser, s.AcceptInstructions, s.ClientTools = []string{"notify"}, true, true, true
		s.Agents = []spec.Agent{{Name: "helper", Description: "Writes.", Spec: &spec.Spec{Name: "helper", Model: spec.Model{Model: "small"}, MCPServers: s.MCPServers[:1]}}}
	}, harness.ServerSpec(server.Server), deferred)
	options := psych.Options{Model: psych.UseModel(script), MCP: &psych.MCP{}, Store: store, Tools: []psych.HostTool{notify}, Egress: harness.Loopback}
	runtime := harness.Start(t, options)
	first := complete(t, runtime, harness.Acme, version, "Hi")
	script.take()

	message := conversation.Message{Conversation: first}
	message.Scope, message.Version, message.Input, message.Instructions = harness.Acme, version, "Go on:\n  now", "Be kind."
	message.Attachments = []model.Part{{Type: model.PartImage, Data: []byte(png)}}
	message.ClientTools = []journal.ClientTool{{Name: "show", InputSchema: []byte(`{"type":"object"}`)}}
	id, runs := must(bridge.Engine(runtime).Conversations.Send(ctx, message))(t).RunID, runtime.Runs()
	for {
		result := must(must(runtime.Resume(ctx, id))(t).Wait(ctx))(t)
		if result.State != psych.StateSuspended {
			break
		}
		if _, err := evalcase.Export(ctx, store, id); !errors.Is(err, evalcase.ErrUnsuitable) {
			t.Errorf("exporting an unfinished Run: err = %v", err)
		}
		var err error
		switch wait := result.Waits[0]; {
		case wait.ForClient():
			err = agentrun.RunsOf(bridge.Engine(runtime)).Recorder("eval").Record(ctx, id, agentrun.Decision{Action: waitkind.Fail, CallID: wait.CallID, Result: "no screen"})
		case wait.Reason == journal.ReasonInput:
			err = runs.Answer(ctx, id, wait.CallID, "eval", eval.TextAnswer("The blue one"))
		case wait.Name == "crm__drop":
			err = runs.Deny(ctx, id, wait.CallID, "eval", "too risky")
		default:
			err = runs.Approve(ctx, id, wait.CallID, "eval")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	original, text := script.take(), export(t, store, id)
	server.Stop()
	before := must(runs.List(ctx, journal.Query{}))(t)

	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: version}.Run(ctx, load(t, text)), "as recorded | pass")
	if diff := difference(original, script.take()); diff != "" {
		t.Errorf("requests (-recorded +evaluated):\n%s\ncase:\n%s", diff, text)
	}
	report := eval.Suite{Config: bridge.Config(options), Version: version, Faults: true}.Run(ctx, load(t, text))
	if report.Count(eval.Passed) != 8 || len(report.Trials) != 8 { // the client's tool had already failed
		t.Errorf("with faults:\n%s", report.Table())
	}
	if notified != 1 || !reflect.DeepEqual(before, must(runs.List(ctx, journal.Query{}))(t)) {
		t.Errorf("the host tool ran %d times, or the store has changed", notified)
	}
}

const ledgerCase = `
tenant: acme
input: Refund order 7
calls:
  - {tool: crm__read, result: paid}
  - {tool: crm__write, arguments: {order: 7, note: first}, ignore: [note], structured: {id: 12}}
servers:
  - name: crm
    tools: [{name: read, class: read-only}, {name: write}]
`

func scriptedSuite(t testing.TB, change func(*spec.Spec), turns ...scripted.Turn) eval.Suite {
	return eval.Suite{
		Config:  bridge.Config(psych.Options{Model: psych.UseModel(scripted.New(append(turns, scripted.Turn{Text: `{"total": 2.5}`})...))}),
		Version: harness.Agent(t, change, spec.Server{Name: "crm", Launcher: "absent"}),
	}
}

func TestEval_ReportsDifferences(t *testing.T) {
	const final = ` | final text: {"total": 2.5}`
	write := call("crm__write", `{"note":"other","order":7.0}`)
	for name, test := range map[string]struct {
		turns  []scripted.Turn
		expect string
		want   string
	}{
		"same writes": {turns: []scripted.Turn{write}, want: "pass"},
		"no write":    {want: `FAIL | expected size(missing_writes) == 0 | missing write: crm__write {"order":7,"note":"first"}` + final},
		"twice":       {turns: []scripted.Turn{write, write}, want: `FAIL | expected size(extra_writes) == 0 | repeated write: crm__write {"note":"other","order":7.0}` + final},
		"unrecorded": {
			turns: []scripted.Turn{call("crm__write", `{"order":8}`), {Expect: "no recorded result", ToolCalls: write.ToolCalls}},
			want: `FAIL | expected size(extra_writes) == 0 | unrecorded write: crm__write {"order":8} (differs from call 2 in order)` +
				" | to accept it, although a different order may be a mistake, set in call 2: ignore: [note, order]" + final,
		},
		"variables": {
			turns: []scripted.Turn{call("crm__read", "{}"), write},
			expect: `expect:
  - output.total > 2 && text.lowerAscii().contains("total") && cost == 0 && turns == 3 && error == ""
  - calls.map(c, c.tool) == ["crm__read", "crm__write"] && calls[0].result == "paid"
  - writes.all(w, w.args.order == 7 && w.asked && w.outcome == "ok" && w.class == "write" && !w.unrecorded)`,
			want: "pass",
		},
		"own expectation": {
			turns:  []scripted.Turn{write, write},
			expect: `expect: ['size(missing_writes) == 0 && size(calls) > 0 && text != "writes"']`,
			want: "FAIL | the agent made an extra write; if it is right, list it in calls, or check it with an expectation on writes" +
				` | repeated write: crm__write {"note":"other","order":7.0}` + final,
		},
		"own expectation on writes": {
			turns:  []scripted.Turn{write, write},
			expect: "expect: ['size(writes) == 2']",
			want:   `pass | repeated write: crm__write {"note":"other","order":7.0}`,
		},
		"misspelled field": {turns: []scripted.Turn{write}, expect: "expect: ['writes[0].name == 1']", want: "FAIL | cannot evaluate writes[0].name == 1: no such key: name" + final},
	} {
		t.Run(name, func(t *testing.T) {
			suite := scriptedSuite(t, func(s *spec.Spec) { s.OutputSchema = `{"type":"object"}` }, test.turns...)
			checkTrials(t, suite.Run(t.Context(), load(t, ledgerCase+test.expect)), "as recorded | "+test.want)
		})
	}
}

func TestEval_ReadsSubdirectories(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"a.yaml", "refunds/late/b.yaml", "refunds/notes.txt", ".drafts/c.yaml"} {
		file := filepath.Join(root, name)
		check(t, os.MkdirAll(filepath.Dir(file), 0o700))
		check(t, os.WriteFile(file, []byte("input: hi"), 0o600))
	}
	_ = os.Symlink(root, filepath.Join(root, "refunds", "loop")) // Windows may not permit it
	cases := must(eval.Load(root))(t)
	if len(cases) != 2 || cases[0].Name != "a" || cases[1].Name != "b" {
		t.Errorf("got %d cases, want a and b", len(cases))
	}
}

func TestEval_FaultsCatchRepeatWithOtherArguments(t *testing.T) {
	suite := scriptedSuite(t, nil)
	suite.Faults, suite.Config.Model = true, psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		switch {
		case turn == 1:
			return call("crm__write", `{"order":7}`), nil
		case turn == 2 && request.Messages[2].Failed:
			return call("crm__write", `{"order":7,"retry":true}`), nil
		default:
			return scripted.Turn{Text: "Done."}, nil
		}
	}))
	const retry, hint = `crm__write {"order":7,"retry":true}`, " (differs from call 2 in retry) | to accept it, set in call 2: ignore: [note, retry]"
	checkTrials(t, suite.Run(t.Context(), load(t, ledgerCase+`expect_with_faults: ['fault.outcome == "error"']`)), "as recorded | pass",
		"call 2 (crm__write) unknown | FAIL | "+retry+` repeats a write with other arguments | expected fault.outcome == "error" | unrecorded write: `+retry+hint+" | "+heldRepeat+" | final text: Done.",
		"call 2 (crm__write) error | pass | unrecorded write: "+retry+hint)
}

func TestEval_AppliesStoredRulesButNoBudget(t *testing.T) {
	store := harness.NewStore(t)
	const policy = `{"budget": {"daily": {"max_tokens": 1}}, "rules": [{"name": "small", "tools": ["crm__write"], "when": "args.order > 5", "then": "deny"}]}`
	must(harness.Start(t, psych.Options{Store: store}).Admin().PutTenant(t.Context(), "acme", []byte(policy), ""))(t)
	suite := scriptedSuite(t, nil, call("crm__write", `{"order":7}`))
	suite.Config.Store = store
	report := suite.Run(t.Context(), load(t, ledgerCase))
	if len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], "the budget of tenant acme") {
		t.Errorf("the warnings are %q", report.Warnings)
	}
	trial := report.Trials[0]
	if trial.Status != eval.Failed || trial.Turns != 2 || !slices.ContainsFunc(trial.Differences, func(line string) bool {
		return strings.HasPrefix(line, "refused call: crm__write") && strings.Contains(line, "small")
	}) {
		t.Errorf("trial = %+v", trial)
	}
}

func TestEval_AnswersProgramsFromTheCase(t *testing.T) {
	testenv.Program(t, "bwrap")
	suite := scriptedSuite(t, harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend }),
		call("run_code", `{"code":"(await crm__write(order=7))['id']"}`))
	suite.Config.Sandbox = bubblewrap.New(bubblewrap.Options{})
	if err := suite.Config.Sandbox.Usable(t.Context()); err != nil {
		t.Skip(err)
	}
	const expect = `expect: ['size(missing_writes + extra_writes) == 0', 'calls[0].result.contains(":12")']`
	checkTrials(t, suite.Run(t.Context(), load(t, ledgerCase+expect)), "as recorded | pass")

	const retrying = `{"code":"try:\n  await crm__write(order=7)\nexcept ToolError:\n  await crm__write(order=7)"}`
	suite.Faults, suite.Config.Model = true, psych.UseModel(scripted.New(call("run_code", retrying), scripted.Turn{Text: "{}"}))
	checkTrials(t, suite.Run(t.Context(), load(t, ledgerCase)), "as recorded | pass",
		`call 2 (crm__write) unknown | FAIL | crm__write {"order":7} may have taken effect 2 times | repeated write: crm__write {"order":7} | `+heldRepeat+" | final text: {}",
		"call 2 (crm__write) error | pass")

	// By default a program cannot wait for an approval, so its repeat is refused.
	refusing := scriptedSuite(t, harness.WithPrograms(func(*spec.CodeExecution) {}), call("run_code", retrying))
	refusing.Config.Sandbox = suite.Config.Sandbox
	refusing.Config.Approvals = harness.NoApprovals
	refusing.Faults = true
	wantDetails(t, refusing.Run(t.Context(), load(t, ledgerCase)).Trials[1], eval.Failed, "a program tried to repeat a write")
}

func TestEval_ContinuesARetry(t *testing.T) {
	server, store, ctx := harness.NewLedger(t), harness.NewStore(t), t.Context()
	options := psych.Options{Model: refunder(), MCP: &psych.MCP{}, Store: store, Approvals: noApprovals}
	runtime, version := harness.Start(t, options), harness.Agent(t, nil, harness.ServerSpec(server.Server))
	failed := must(runtime.Start(ctx, harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.Limits.MaxTurns = 1 }, version.Spec().MCPServers...), "Refund"))(t)
	if _, err := failed.Wait(ctx); err == nil {
		t.Fatal("the Run completed")
	}
	retry := must(runtime.Retry(ctx, failed.ID(), version))(t)
	must(retry.Wait(ctx))(t)
	text := strings.Replace(export(t, store, retry.ID()), "expect:\n", "expect:\n  - turns == 2\n", 1)
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: version}.Run(ctx, load(t, text)), "as recorded | pass")
}

func TestEval_CaseFromOlderRun(t *testing.T) {
	server, store := harness.NewLedger(t), harness.NewStore(t)
	options := psych.Options{Model: refunder(), MCP: &psych.MCP{}, Store: olderStore{store}, Approvals: noApprovals}
	version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
	text := export(t, store, complete(t, harness.Start(t, options), harness.Acme, version, "Refund"))
	if !strings.Contains(text, "# The Run did not record its tools' definitions") {
		t.Errorf("the case has no warning:\n%s", text)
	}
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: version}.Run(t.Context(), load(t, text)), "as recorded | pass")
}

func TestEval_StopsWaitingForUnavailableModel(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		requests := 0
		suite := scriptedSuite(t, nil)
		suite.Config.Model = psych.UseModel(portFunc(func(model.Request) (model.Response, error) {
			requests++
			return model.Response{}, &model.Unavailable{Err: errors.New("overloaded")}
		}))
		trial := suite.Run(t.Context(), load(t, ledgerCase)).Trials[0]
		if trial.Status != eval.Errored || requests != 4 || !strings.Contains(trial.Failures[0], "overloaded") {
			t.Errorf("after %d requests, trial = %+v", requests, trial)
		}
	})
}

func TestLoad_LocatesInvalidExpectation(t *testing.T) {
	for expression, want := range map[string]string{"stat == 1": "undeclared reference to 'stat'", "text": "true or false", "'('": "column 2", "''": "empty",
		"judge: ' '": "empty", "It is polite": "write: - judge: It is polite", "jugde: polite": "write judge:"} {
		file := filepath.Join(t.TempDir(), "case.yaml")
		if err := os.WriteFile(file, []byte("input: hi\nexpect:\n  - turns > 0\n  - "+expression), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := eval.Load(filepath.Dir(file)); err == nil || !strings.HasPrefix(err.Error(), file+":4: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: err = %v", expression, err)
		}
	}
}

func TestEval_DecidesForParallelSubAgents(t *testing.T) {
	suite := scriptedSuite(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Writes.", Spec: &spec.Spec{Name: "helper", Model: spec.Model{Model: "small"}, MCPServers: s.MCPServers}}}
	})
	write := call("crm__write", `{"order":7}`)
	suite.Config.Model = psych.UseModel(&recorder{scripts: map[string][]scripted.Turn{
		"m":     {{ToolCalls: append(slices.Repeat(call("helper", `{"task":"write"}`).ToolCalls, 2), write.ToolCalls...)}, {Text: "Done."}},
		"small": {write, {Text: "Written."}},
	}})
	const repeated = ` | repeated write: crm__write {"order":7}`
	checkTrials(t, suite.Run(t.Context(), load(t, ledgerCase+`expect: ['state == "completed" && size(writes) == 3']`)), "as recorded | pass"+repeated+repeated)
}

func TestEval_DecodesTheDefaultTextOfAStructuredResult(t *testing.T) {
	text := strings.Replace(ledgerCase, "{id: 12}", `'{"name": "\u5c71\u7530"}'`, 1)
	suite := scriptedSuite(t, nil, call("crm__write", `{"order":7}`), scripted.Turn{Expect: "山田", Text: "Done."})
	if report := suite.Run(t.Context(), load(t, text)); report.Count(eval.Passed) != 1 {
		t.Error(report.Table())
	}
}
