package tenants_test

import (
	"context"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/schedules"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

type rejectingModel struct{}

func (rejectingModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response{}, failure.New(failure.KindModelError, "no such model", nil)
}

func TestWebhooks_ReportPausedSchedules(t *testing.T) {
	t.Parallel()
	runs, pauses, ctx := newReceiver(t, nil), newReceiver(t, nil), t.Context()
	options := withWebhooks(harness.NewStore(t), runs.webhook(), pauses.webhook("schedule.paused"))
	options.Model, options.ScheduleExpiry, options.Lease = psych.UseModel(rejectingModel{}), time.Second, time.Minute
	runtime, agent, owner := harness.Start(t, options), harness.Agent(t, nil), access.Caller{Scope: acme}
	runtime.AddScheduleSource(psych.ScheduleSource{
		Specs:  func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} },
		Access: struct{ access.Authenticator }{access.Known{"oidc": owner}},
	})
	serve(t, runtime)

	settings := journal.ScheduleSettings{Spec: "agent", Input: "confidential", At: time.Now().Add(time.Hour)}
	failing := budgetMust(runtime.Schedules(acme).Create(ctx, settings))
	for range 5 {
		if current := budgetMust(runtime.Schedules(acme).Get(ctx, failing.ID)); current.Status != "active" {
			t.Fatalf("paused too early: %+v", current)
		}
		_, _ = runtime.Wait(ctx, budgetMust(runtime.Schedules(acme).Run(ctx, failing.ID)))
	}
	if got := pauses.expect(t, "schedule.paused")[0].Data; got.ScheduleID != failing.ID || got.Reason != "5 times in a row have failed" {
		t.Errorf("got %+v", got)
	}
	withToken := schedules.Client{Service: bridge.Engine(runtime).Schedules, Caller: owner, Token: secret.NewText("oidc")}
	expiring := budgetMust(withToken.Create(ctx, settings))
	pauses.expect(t, "schedule.paused", "schedule.paused")
	if got := budgetMust(runtime.Schedules(acme).Get(ctx, expiring.ID)); got.Status != "paused" {
		t.Errorf("got %+v", got)
	}
	harness.Eventually(t, "both pauses are counted", func() bool { return bridge.Engine(runtime).Schedules.Pauses() == 2 })
	for _, event := range runs.expect(t, "run.failed", "run.failed", "run.failed", "run.failed", "run.failed") {
		if event.Data.ScheduleID != failing.ID {
			t.Errorf("got %+v", event)
		}
	}
}
