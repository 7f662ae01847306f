package runs_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// runWithoutStore executes a script on a notebook, and returns the Run's result and error.
func runWithoutStore(t testing.TB, options psych.Options, version spec.Version, script string) (psych.Result, error) {
	options.Model = psych.UseModel(harness.ScriptFollower{})
	options.MCP = &psych.MCP{}
	run, err := harness.Start(t, options).Start(t.Context(), harness.Acme, version, script)
	check(t, err)
	return run.Wait(t.Context())
}

func namesStore(result psych.Result, err error) bool {
	isDenied := result.State == journal.StateFailed && failure.KindOf(err) == failure.KindApprovalDenied
	return isDenied && strings.Contains(err.Error(), "Options.Store")
}

func TestNoStore_RunFailsOnlyIfAWriteNeedsApproval(t *testing.T) {
	t.Parallel()
	rules := holdsSign
	rules.Custom = []approval.Rule{
		{Name: "no-jot", Tools: []string{"crm__jot"}, Then: journal.VerdictDeny},
		{Name: "ask-show", Tools: []string{"crm__show"}, Then: journal.VerdictAsk},
	}
	delegate := func(call string) string { return fmt.Sprintf(`helper {"task":%q}`, harness.Steps(call)) }
	for name, test := range map[string]struct {
		call  string
		fails bool
	}{
		"a held write":               {note("sign", "a", 0), true},
		"a sub-agent's held write":   {delegate(note("sign", "a", 0)), true},
		"a denied write":             {note("jot", "a", 0), false},
		"a sub-agent's denied write": {delegate(note("jot", "a", 0)), false},
		"a held read":                {note("show", "", 0), false},
	} {
		harness.Virtual(t, func(t testing.TB) {
			server := newNotebook(t)
			helper := harness.Agent(t, func(s *spec.Spec) { s.Name = "helper" }, harness.ServerSpec(server.Server)).Spec()
			version := harness.Agent(t, func(s *spec.Spec) {
				s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
			}, harness.ServerSpec(server.Server))
			result, err := runWithoutStore(t, psych.Options{Approvals: rules}, version, harness.Steps(test.call, note("add", "next", 0)))
			if test.fails && (!namesStore(result, err) || server.text("") != "") {
				t.Errorf("%s: the Run is %s with the error %v, and the text is %q", name, result.State, err, server.text(""))
			}
			if !test.fails && (err != nil || server.text("") != "next") {
				t.Errorf("%s: the Run is %s with the error %v, and the text is %q", name, result.State, err, server.text(""))
			}
		})
	}
}

func TestNoStore_AdvisesAnAllowRuleOnlyIfThatHelps(t *testing.T) {
	t.Parallel()
	for _, held := range []approval.Rules{{Selectors: []string{"@write"}}, holdsSign} {
		harness.Virtual(t, func(t testing.TB) {
			version := harness.Agent(t, nil, harness.ServerSpec(newNotebook(t).Server))
			script := harness.Steps(note("sign", "a", 0))
			_, err := runWithoutStore(t, psych.Options{Approvals: held}, version, script)
			isAdvised := strings.Contains(fmt.Sprint(err), "allow the call with a rule")

			allowed := held
			allowed.Custom = []approval.Rule{{Name: "sign", Tools: []string{"crm__sign"}, Then: journal.VerdictAllow}}
			_, errWithRule := runWithoutStore(t, psych.Options{Approvals: allowed}, version, script)
			if isAdvised != (errWithRule == nil) {
				t.Errorf("the error is %v, and with an allow rule it is %v", err, errWithRule)
			}
		})
	}
}

// Unless its Spec suspends programs, a store would not help: the model is told to make the call itself.
func TestNoStore_ProgramFailsItsRunOnlyIfItWouldSuspend(t *testing.T) {
	t.Parallel()
	box := newSandbox(t, sandbox.Limits{})
	for _, execution := range []spec.CodeExecution{{}, {Approvals: spec.ApprovalsSuspend}} {
		version := harness.Agent(t, func(s *spec.Spec) { s.CodeExecution = &execution }, harness.ServerSpec(newNotebook(t).Server))
		script := harness.Steps(`run_code {"code":"await crm__sign(text='a')"}`)
		result, err := runWithoutStore(t, psych.Options{Approvals: holdsSign, Sandbox: box}, version, script)
		if namesStore(result, err) != (execution.Approvals == spec.ApprovalsSuspend) || len(result.Refused) != 1 {
			t.Errorf("approvals %q: the Run ended %+v, with the error %v", execution.Approvals, result, err)
		}
	}
}
