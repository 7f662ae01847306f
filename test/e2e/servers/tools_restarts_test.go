package servers_test

import (
	"fmt"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// A restart before a call is sent does not count against its tool. A restart after that does, because the call may
// have run, and may itself cause the restart.
func TestGuards_CountOnlyRestartsThatInterruptACall(t *testing.T) {
	t.Parallel()
	for what, want := range map[faults.What]string{faults.PanicBefore: "[ok ok ok ok]", faults.PanicAfter: "[unknown unknown unknown refused]"} {
		harness.Virtual(t, func(t testing.TB) {
			var plan []faults.Option
			for n := range uint64(3) {
				plan = append(plan, faults.Fault{What: what, Where: "connection", On: "CallTool", When: faults.Nth(n + 1)})
			}
			var responses []model.Response
			for i := range 4 {
				responses = append(responses, harness.Ask(harness.Call(fmt.Sprint("c", i), "crm__write", fmt.Sprintf(`{"q":"%d"}`, i))))
			}
			runtime := harness.Start(t, psych.Options{
				Store: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: harness.NoHolds, Faults: faults.New(t, plan...),
				Model: psych.UseModel(harness.Play(append(responses, harness.Say("done"))...)),
			})
			got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(harness.NewLedger(t).Server)))
			var outcomes []journal.Outcome
			for i := range 4 {
				outcomes = append(outcomes, got.Finished[fmt.Sprint("c", i)].Outcome)
			}
			if fmt.Sprint(outcomes) != want {
				t.Errorf("%s: the calls ended %v, want %s", what, outcomes, want)
			}
		})
	}
}
