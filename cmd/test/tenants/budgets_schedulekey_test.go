package tenants_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// testScheduleKey repeats a manual Run's key on two runtimes, of which the first has a full quota.
func testScheduleKey(t *testing.T, open opener) {
	ctx, agent := t.Context(), harness.Agent(t, nil)
	schedules := func(quotas map[string]journal.Quotas) psych.Schedules {
		runtime := newRuntime(t, respond, psych.Options{Store: open(), Quotas: quotas})
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
		return runtime.Schedules(acme)
	}
	full, unlimited := schedules(map[string]journal.Quotas{"*": {Runs: new(int64(0))}}), schedules(nil)
	id := budgetMust(unlimited.Create(ctx, journal.ScheduleSettings{Spec: "agent", Input: "hello", At: time.Now().Add(time.Hour)})).ID
	if _, err := full.RunOnce(ctx, "key", id); failure.KindOf(err) != exceeded {
		t.Fatalf("with a full quota: %v", err)
	}
	if got := budgetMust(unlimited.Get(ctx, id)); got.Failures != 0 {
		t.Errorf("the refused request counts towards a pause: %+v", got)
	}
	started := budgetMust(unlimited.RunOnce(ctx, "key", id))
	if again, err := full.RunOnce(ctx, "key", id); again != started {
		t.Errorf("the key started %s, and then gave %q (%v)", started, again, err)
	}
	if recent := budgetMust(unlimited.Get(ctx, id)).Recent; len(recent) != 2 || recent[0].RunID != started || recent[1].Status != "skipped" {
		t.Errorf("the recent times are %+v", recent)
	}
}
