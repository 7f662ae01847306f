package psych_test

import (
	"path/filepath"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

func TestSchedules_DeclareCreatesOrUpdates(t *testing.T) {
	ctx := t.Context()
	store, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "psych.db"))
	testfail.On(t, err)
	defer store.Close()
	runtime, err := psych.New(psych.Options{Store: store})
	testfail.On(t, err)
	defer runtime.Close(ctx)
	agent, err := psych.ParseSpec("a.yaml", []byte("{name: report, model: m, time_zone: Europe/Berlin}"))
	testfail.On(t, err)
	runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]psych.Version { return map[string]psych.Version{"report": agent} }})
	schedules := runtime.Schedules(psych.Scope{Tenant: "acme", Principal: "ann"})
	nightly := func(input string) journal.ScheduleSettings {
		return journal.ScheduleSettings{Spec: "report", Input: input, Cron: "0 3 * * *"}
	}
	first, err := schedules.CreateOnce(ctx, "nightly", nightly("first"))
	testfail.On(t, err)
	declare := func(when, input, status string) {
		got, err := schedules.Declare(ctx, "nightly", nightly(input))
		if err != nil || got.ID != first.ID || got.Input != input || got.Status != status || got.TimeZone != "Europe/Berlin" {
			t.Errorf("%s: got %+v, %v", when, got, err)
		}
	}

	var nodes sync.WaitGroup
	for range 3 {
		nodes.Go(func() { declare("with a new prompt", "second", "active") })
	}
	nodes.Wait()
	_, err = schedules.Replace(ctx, first.ID, nightly("edited"))
	testfail.On(t, err)
	declare("after an edit", "second", "active")
	_, err = schedules.Pause(ctx, first.ID)
	testfail.On(t, err)
	declare("after a pause", "third", "paused")

	// The same key of another user or tenant names another schedule.
	for _, scope := range []psych.Scope{{Tenant: "acme", Principal: "bob"}, {Tenant: "acme"}, {Tenant: "globex", Principal: "ann"}} {
		if other, err := runtime.Schedules(scope).Declare(ctx, "nightly", nightly("other")); err != nil || other.ID == first.ID {
			t.Errorf("%v got %+v, %v", scope, other, err)
		}
	}
	if _, err := schedules.Declare(ctx, "", nightly("third")); failure.KindOf(err) != failure.KindInvalidArguments {
		t.Errorf("the empty key gave %v", err)
	}
	if _, err := schedules.Declare(ctx, "nightly", nightly("")); failure.KindOf(err) != failure.KindInvalidArguments {
		t.Errorf("invalid settings gave %v", err)
	}

	// A service must still start while an operator has stopped its agent.
	testfail.On(t, runtime.SetTenants(map[string]psych.Tenant{"acme": {Specs: []string{}}}))
	declare("with the agent stopped", "third", "paused")
	if all, _, err := schedules.List(ctx, psych.Scope{}, admin.Page{}); err != nil || len(all) != 1 {
		t.Errorf("want one schedule, got %+v, %v", all, err)
	}
}
