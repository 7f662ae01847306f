package runs_test

import (
	"context"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// These are the settings of "Long-running calls" in docs/guides/servers.md.
func TestCall_MayTakeTenMinutes(t *testing.T) {
	t.Parallel()
	export := mcptest.Tool{Name: "export", Annotations: `{"destructiveHint":false}`, Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Minute):
		}
		return mcptest.Text("exported")
	}}
	for name, test := range map[string]struct {
		deadline, serverTimeout, callTimeout time.Duration
		// wantMinutes is less than 10 if the call times out.
		wantMinutes int
	}{
		"defaults":                 {wantMinutes: 8},
		"deadline":                 {deadline: 15 * time.Minute, wantMinutes: 10},
		"the deployment's timeout": {deadline: 15 * time.Minute, callTimeout: time.Minute, wantMinutes: 1},
		"the server's timeout":     {deadline: 15 * time.Minute, callTimeout: time.Minute, serverTimeout: 12 * time.Minute, wantMinutes: 10},
	} {
		for transport, option := range map[string]mcptest.Option{"JSON": mcptest.Modern(), "stream": mcptest.EventStream(), "SSE": mcptest.HTTPSSE()} {
			t.Run(name+"/"+transport, func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					server := harness.ServerSpec(mcptest.NewServer(t, option, mcptest.Tools(export)))
					server.Timeout = test.serverTimeout
					runtime := harness.Start(t, psych.Options{
						Approvals: onlyDestructive,
						Model:     psych.UseModel(harness.Play(harness.Ask(harness.Call("a", server.Name+"__export", "{}")), harness.Say("done"))),
						MCP:       &psych.MCP{CallTimeout: test.callTimeout},
					})
					start := time.Now()
					got := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = test.deadline }, server))
					want := journal.OutcomeOK
					if test.wantMinutes < 10 {
						want = journal.OutcomeUnknown
					}
					took := time.Since(start).Round(time.Minute)
					if got.Finished["a"].Outcome != want || int(took.Minutes()) != test.wantMinutes || got.End.State != journal.StateCompleted {
						t.Errorf("after %v, the call is %+v and the Run %+v", took, got.Finished["a"], got.End)
					}
				})
			})
		}
	}
}
