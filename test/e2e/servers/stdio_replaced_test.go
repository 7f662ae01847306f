package servers_test

import (
	"cmp"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/spec"
)

func TestReplacedProcess_IsReportedToModelOnce(t *testing.T) {
	t.Parallel()
	const notice = `[The session with server "s" was lost`
	for name, c := range map[string]struct {
		second  string
		restart bool
		// noticeIn is the number of the call whose result has the notice, or 0.
		noticeIn int
	}{
		"same process":       {second: "s__env"},
		"resumed elsewhere":  {second: "s__env", restart: true, noticeIn: 2},
		"exited during call": {second: "s__crash", noticeIn: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := psych.Options{
				Launchers: map[string]launcher.Config{"local": stdiotest.Launcher(t, "token")},
				Tenants:   map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}},
				MCP:       &psych.MCP{Secrets: &stdioFixture{}}, Store: harness.NewStore(t),
				Approvals: approval.Rules{Selectors: []string{}, Always: []string{c.second}},
				Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("1", "s__id", "{}")), harness.Ask(harness.Call("2", c.second, "{}")),
					harness.Ask(harness.Call("3", "s__id", "{}")), harness.Ask(harness.Call("4", "s__id", "{}")), harness.Say("done"))),
			}
			runtime := harness.Start(t, o)
			run, err := runtime.Start(t.Context(), ann, harness.Agent(t, nil, spec.Server{Name: "s", Launcher: "local"}), "go")
			if err != nil {
				t.Fatal(err)
			}
			var wait journal.Suspended
			for record := range run.Records() {
				wait, _ = record.Entry.(journal.Suspended)
			}
			if c.restart {
				err = runtime.Close(t.Context())
				runtime = harness.Start(t, o)
			}
			if err = cmp.Or(err, runtime.Runs().Approve(t.Context(), run.ID(), wait.CallID, "ann")); err != nil {
				t.Fatal(err)
			}
			if run, err = runtime.Resume(t.Context(), run.ID()); err != nil {
				t.Fatal(err)
			}
			got := harness.Follow(t, run)
			if len(got.Started) != 4 {
				t.Fatalf("got %+v", got)
			}
			for i, call := range got.Started {
				if result := got.Finished[call.CallID].Result; strings.HasPrefix(result, notice) != (i+1 == c.noticeIn) {
					t.Errorf("call %d: %q", i+1, result)
				}
			}
		})
	}
}
