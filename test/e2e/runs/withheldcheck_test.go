package runs_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// runChecks makes a check fail three times, and then makes the calls of the given turns. It returns the outcome of the last
// check. The server's tool "health" has the given annotations, and fails until "restart" is called.
func runChecks(t *testing.T, options psych.Options, annotations, probe string, turns ...[]string) journal.ToolCallFinished {
	var restarted atomic.Bool
	server := mcptest.NewServer(t, mcptest.Tools(
		harness.Tool("logs", nil),
		mcptest.Tool{Name: "health", Annotations: annotations, Call: func(context.Context, mcptest.Call) mcptest.Result {
			if restarted.Load() {
				return mcptest.Text("up")
			}
			return mcptest.ToolError("down")
		}},
		mcptest.Tool{Name: "restart", Annotations: `{"destructiveHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			restarted.Store(true)
			return mcptest.Text("restarted")
		}},
		mcptest.Tool{Name: "broken", Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.ToolError("no") }},
	))
	options.Model = psych.UseModel(harness.ScriptFollower{})
	options.MCP = &psych.MCP{}
	options.Store = harness.NewStore(t)
	options.Approvals = harness.NoApprovals
	agent := harness.Agent(t, func(s *spec.Spec) {
		s.Files = true
		helper := spec.Spec{Name: "helper", Model: s.Model, MCPServers: s.MCPServers}
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		if options.Sandbox != nil {
			s.CodeExecution = &spec.CodeExecution{}
		}
	}, harness.ServerSpec(server))
	script := harness.Script(append([][]string{{probe}, {probe}, {probe}}, turns...)...)
	run, err := harness.Start(t, options).Start(t.Context(), harness.Acme, agent, script)
	check(t, err)
	got := harness.Follow(t, run)
	if got.End.State != journal.StateCompleted {
		t.Fatalf("the Run ended with %+v", got.End.Error)
	}
	calls := got.Answers[len(got.Answers)-2].ToolCalls
	return got.Finished[calls[len(calls)-1].CallID]
}

const healthCheck, restartCall, readOnlyHint = "crm__health {}", "crm__restart {}", `{"readOnlyHint":true}`

func TestWithheldCheck_IsReleasedByASuccessfulWrite(t *testing.T) {
	t.Parallel()
	const untilChange, forGood = "withheld until another call changes something", "withheld for the rest of this run"
	delegate := func(call string) string { return fmt.Sprintf(`helper {"task":%q}`, harness.Steps(call)) }
	for name, test := range map[string]struct{ annotations, fix, want string }{
		"read-only":             {readOnlyHint, restartCall, "up"},
		"no annotations":        {"", restartCall, "up"},
		"a declared write":      {`{"destructiveHint":false}`, restartCall, forGood},
		"a destructive tool":    {`{"title":"Health"}`, restartCall, forGood},
		"after a read":          {readOnlyHint, "crm__logs {}", untilChange},
		"after a failed write":  {readOnlyHint, "crm__broken {}", untilChange},
		"a sub-agent's write":   {readOnlyHint, delegate(restartCall), "up"},
		"a sub-agent's failure": {readOnlyHint, delegate("crm__broken {}"), untilChange},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := runChecks(t, psych.Options{}, test.annotations, healthCheck, []string{test.fix}, []string{healthCheck})
			if (got.Outcome == journal.OutcomeOK) != (test.want == "up") || !strings.Contains(got.Result, test.want) {
				t.Errorf("the last check ended with %+v", got)
			}
		})
	}
}

// The model has already tried the withheld check once, so another refusal would fail the Run.
func TestWithheldCheck_IsReleasedInTheResponseOfTheWrite(t *testing.T) {
	t.Parallel()
	if got := runChecks(t, psych.Options{}, readOnlyHint, healthCheck, []string{healthCheck}, []string{restartCall, healthCheck}); got.Result != "up" {
		t.Errorf("the last check ended with %+v", got)
	}
}

func TestWithheldCheck_OfAFileIsReleasedByWritingIt(t *testing.T) {
	t.Parallel()
	read := harness.OnPath("read_file", "/files/a.txt")
	got := runChecks(t, psych.Options{}, "", read, []string{harness.WriteFile("/files/a.txt", "here")}, []string{read})
	if got.Outcome != journal.OutcomeOK {
		t.Errorf("the last read ended with %+v", got)
	}
}

func TestWithheldCheck_IsReleasedByAProgramsWrite(t *testing.T) {
	t.Parallel()
	options := psych.Options{Sandbox: newSandbox(t, sandbox.Limits{})}
	got := runChecks(t, options, readOnlyHint, healthCheck, []string{`run_code {"code":"await crm__restart()"}`}, []string{healthCheck})
	if got.Result != "up" {
		t.Errorf("the last check ended with %+v", got)
	}
}
