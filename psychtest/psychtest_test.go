package psychtest_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/psychtest"
)

// recordingT is a test that collects its errors.
type recordingT struct {
	testing.TB
	errors   []string
	logs     []string
	cleanups []func()
}

func (*recordingT) Helper()                  {}
func (*recordingT) Context() context.Context { return context.Background() }
func (t *recordingT) Cleanup(f func())       { t.cleanups = append(t.cleanups, f) }
func (t *recordingT) Fatal(args ...any)      { t.Fatalf("%s", fmt.Sprint(args...)) }

func (t *recordingT) Logf(format string, args ...any) {
	t.logs = append(t.logs, fmt.Sprintf(format, args...))
}

func (t *recordingT) Errorf(format string, args ...any) {
	t.errors = append(t.errors, fmt.Sprintf(format, args...))
}

func (t *recordingT) Fatalf(format string, args ...any) {
	t.Errorf(format, args...)
	runtime.Goexit()
}

func errorsOf(test func(t testing.TB)) []string {
	t := &recordingT{}
	var running sync.WaitGroup
	running.Go(func() { test(t) })
	running.Wait()
	for _, cleanup := range t.cleanups {
		cleanup()
	}
	return t.errors
}

func support(t testing.TB, tool psych.HostTool, turns ...scripted.Turn) *psychtest.Agent {
	return psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), psych.Options{Model: psychtest.Script(turns...), Tools: []psych.HostTool{tool}})
}

func TestNew_LogsThatItIgnoresBudgets(t *testing.T) {
	limited := model.Budget{Daily: model.Allowance{MaxTokens: new(int64(1))}}
	for budget, want := range map[model.Budget]bool{limited: true, {}: false} {
		var logs string
		failures := errorsOf(func(t testing.TB) {
			options := psych.Options{Model: psychtest.Script(), Tenants: map[string]psych.Tenant{"test": {Budget: budget}}}
			psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), options)
			logs = strings.Join(t.(*recordingT).logs, "\n")
		})
		if len(failures) > 0 || strings.Contains(logs, "does not enforce the budgets") != want {
			t.Errorf("with the budget %+v, the log is %q, and the errors are %q", budget, logs, failures)
		}
	}
}

func TestNew_WarnsAboutARuleWithoutTheServersPrefix(t *testing.T) {
	run := psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), psych.Options{
		Model:     psychtest.Script(psychtest.Say("done")),
		Tools:     []psych.HostTool{psychtest.Fake("shop__refund", "refunded")},
		Approvals: approval.Rules{Custom: []approval.Rule{{Name: "no", Tools: []string{"refund", "shop__not_faked"}, Then: journal.VerdictDeny}}},
	}).Run("go")
	if want := []string{`the rule no: "refund" matches no tool, but nearly names shop__refund, whose calls therefore need approval; correct it`}; !slices.Equal(run.Warnings, want) {
		t.Errorf("the warnings are %q, want %q", run.Warnings, want)
	}
}

func TestFake_IsBoundIfItDeclaresTheArgument(t *testing.T) {
	refund := psychtest.Fake("shop__refund", "refunded").WithSchema(`{"type":"object","properties":{"customer_id":{},"order":{}}}`)
	run := psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), psych.Options{
		Model:     psychtest.Script(psychtest.Call("shop__refund", `{"customer_id":"globex","order":7}`), psychtest.Say("Refunded.")),
		Tools:     []psych.HostTool{refund},
		Approvals: approval.Rules{Bind: []approval.Binding{{Tools: []string{"shop__*"}, Arguments: map[string]string{"customer_id": "scope.tenant"}}}},
	}).Run("Refund it.").Approve()
	if got := run.Calls("shop__refund"); !slices.Equal(got, []string{`{"customer_id":"test","order":7}`}) || len(run.Warnings) > 0 {
		t.Errorf("the calls are %q, and the warnings %q", got, run.Warnings)
	}
}

func TestFake_ResultIsFilteredByOmit(t *testing.T) {
	version, err := psych.ParseSpec("a.yaml", []byte(`{name: a, model: m,
		mcp_servers: [{name: crm, url: "https://crm.example.com/", overrides: {get: {omit: [$..ssn]}}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	const record = `{"name":"Ann","ssn":"078-05-1120"}`
	for _, test := range []struct {
		tool   string
		result any
		// want is a part of what the model reads.
		want       string
		isWithheld bool
	}{
		{tool: "crm__get", result: map[string]string{"name": "Ann", "ssn": "078-05-1120"}, want: `{"name":"Ann"}`},
		{tool: "crm__get", result: record, want: `{"name":"Ann"}`},
		{tool: "crm__get", result: []model.Part{{Type: model.PartText, Text: record}}, want: `{"name":"Ann"}`},
		{tool: "crm__get", result: errors.New("409 " + record), want: `409 {"name":"Ann","ssn":"[omitted]"}`},
		{tool: "crm__get", result: "Ann has 078-05-1120", want: "Its text is withheld", isWithheld: true},
		{tool: "crm__other", result: record, want: record},
	} {
		run := psychtest.New(t, version, psych.Options{
			Model: psychtest.Script(psychtest.Call(test.tool, `{}`), scripted.Turn{Expect: test.want, Text: "Found."}),
			Tools: []psych.HostTool{psychtest.Fake(test.tool, test.result).ReadOnly()},
		}).Run("Find Ann.")
		isWithheld := slices.ContainsFunc(run.WarningDetails, func(warning model.Warning) bool { return warning.Code == "text_withheld" })
		if run.Err != nil || isWithheld != test.isWithheld {
			t.Errorf("%v: err = %v, and the warnings are %q", test.result, run.Err, run.Warnings)
		}
	}
}

func TestRun_DecidesEachWait(t *testing.T) {
	refund := psychtest.Call("shop__refund", `{"order":7}`)
	run := support(t, psychtest.Fake("shop__refund", errors.New("the bank is closed")),
		psychtest.Call("ask_user", `{"question":"Which order?"}`),
		scripted.Turn{Expect: "number 7", ToolCalls: slices.Repeat(refund.ToolCalls, 2)},
		scripted.Turn{Expect: "the bank is closed", Text: "Sorry."},
	).Run("Refund it.").Answer("number 7")
	if run = run.Deny("not twice"); len(run.Waits) != 1 {
		t.Fatalf("after one of two decisions, the Run is %+v", run.Result)
	}
	run = run.Approve(psych.WithArguments([]byte(`{"order":8}`)))
	if run.State != journal.StateCompleted || !slices.Equal(run.Calls("shop__refund"), []string{`{"order":8}`}) {
		t.Errorf("run = %+v", run)
	}
}

func TestRun_ToolWithRenamedPublicNameSeesMetadata(t *testing.T) {
	seen := ""
	tool := psych.NewTool("shop__orders.find", "", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
		seen = psych.RunMetadata(ctx)["ticket"]
		return "found", nil
	})
	run := support(t, tool.ReadOnly(), psychtest.Call(narrow.PublicName("shop", "orders.find"), nil), psychtest.Say("Found.")).
		Run("Find it.", psych.Metadata(map[string]string{"ticket": "12"}))
	if run.Err != nil || seen != "12" {
		t.Errorf("the tool saw %q; err = %v", seen, run.Err)
	}
}

func TestAgent_ReportsMistakes(t *testing.T) {
	options := psych.Options{Model: psychtest.Script(psychtest.Say("No."))}
	for want, test := range map[string]func(testing.TB){
		"does not wait for approval; its state is completed": func(t testing.TB) {
			psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), options).Run("Hi").Approve()
		},
		`host tool "clock", which is not in Options.Tools`: func(t testing.TB) {
			version, _ := psych.ParseSpec("a.yaml", []byte("{name: a, model: {model: m}, tools: [clock]}"))
			psychtest.New(t, version, options)
		},
		"missing write: shop__refund": func(t testing.TB) {
			psychtest.Eval(t, psychtest.Load(t, "testdata/support.yaml"), options, "testdata/refund.yaml")
		},
		"no case was given": func(t testing.TB) { psychtest.Eval(t, psychtest.Load(t, "testdata/support.yaml"), options) },
	} {
		if got := errorsOf(test); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("errors = %q, want %q", got, want)
		}
	}
}

func TestScripts_PlaysOneScriptPerAgent(t *testing.T) {
	version, err := psych.ParseSpec("a.yaml", []byte("{name: lead, model: {model: m}, agents: [{name: research, description: d, spec: {name: scholar, model: {model: m}}}]}"))
	if err != nil {
		t.Fatal(err)
	}
	lead := []scripted.Turn{psychtest.Call("research", `{"task":"look"}`), psychtest.Say("From the root.")}
	child := []scripted.Turn{psychtest.Say("From the child.")}
	for want, turns := range map[string]psychtest.Turns{
		"": {"lead": {lead[0], {Expect: "From the child.", Text: "From the root."}}, "research": child},
		`agent "scholar" did not use turn 2 of its 2`:                               {"lead": lead, "scholar": slices.Repeat(child, 2)},
		`agent "scholar": its script has no turn 1`:                                 {"lead": lead},
		`there is a script for "laed", but the agents are: lead, research, scholar`: {"laed": lead},
		`"research" and "scholar" are both the Spec "scholar"; give it one script`:  {"research": child, "scholar": child},
	} {
		got := errorsOf(func(t testing.TB) {
			if run := psychtest.New(t, version, psych.Options{Model: psychtest.Scripts(t, version, turns)}).Run("Go"); run.Text != "From the root." {
				t.Errorf("the text is %q", run.Text)
			}
		})
		if strings.Join(got, "\n") != want {
			t.Errorf("errors = %q, want %q", got, want)
		}
	}
}
