package runs_test

import (
	"context"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/spec"
)

func newScheduleRuntime(t *testing.T, store journal.Store) *psych.Runtime {
	agent := harness.Agent(t, nil)
	runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(harness.ToolCaller(func(string) []string { return nil })), Lease: time.Minute})
	runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
	return runtime
}

func TestSchedules_TwoRuntimesOnPostgreSQLStartOneRunEach(t *testing.T) {
	t.Parallel()
	url, owner := postgrestest.Start(t).Database(), psych.Scope{Tenant: "acme", Principal: "ann"}
	var runtimes []*psych.Runtime
	for range 2 {
		store, err := postgres.Open(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		runtimes = append(runtimes, newScheduleRuntime(t, store))
	}
	const count = 12
	for i := range count {
		if _, err := runtimes[i%2].Schedules(owner).Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "hello", Cron: "0 0 1 1 *"}); err != nil {
			t.Fatal(err)
		}
	}
	all := func() []journal.Schedule {
		listed, _, err := runtimes[0].Schedules(owner).List(t.Context(), owner, admin.Page{})
		if err != nil || len(listed) != count {
			t.Fatalf("listed %d schedules: %v", len(listed), err)
		}
		return listed
	}
	for _, one := range all() {
		harness.Eventually(t, "the time is still in the future when it is set", func() bool {
			_, err := runtimes[1].Schedules(owner).Replace(t.Context(), one.ID, journal.ScheduleSettings{Spec: "agent", Input: "hello", At: time.Now().Add(time.Second)})
			return err == nil
		})
	}
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	for _, runtime := range runtimes {
		serving.Go(func() { _ = runtime.Serve(ctx) })
	}
	for i := range count {
		harness.Eventually(t, "the Run completes", func() bool {
			one := all()[i]
			return one.Status == "finished" && len(one.Recent) == 1 && one.Recent[0].Status == "completed"
		})
	}
	if runs, err := runtimes[0].Runs().List(t.Context(), journal.Query{}); err != nil || len(runs) != count {
		t.Errorf("got %d Runs: %v", len(runs), err)
	}
}

func TestSchedules_RetentionWaitsForTheOutcome(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) journal.Store{"SQLite": harness.NewStore, "PostgreSQL": func(t testing.TB) journal.Store {
		store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		return store
	}} {
		t.Run(name, func(t *testing.T) {
			store, owner, ctx := open(t), psych.Scope{Tenant: "acme", Principal: "ann"}, t.Context()
			runtime := newScheduleRuntime(t, store)
			created, err := runtime.Schedules(owner).Create(ctx, journal.ScheduleSettings{Spec: "agent", Input: "hello", Cron: "0 0 1 1 *"})
			if err != nil {
				t.Fatal(err)
			}
			id, err := runtime.Schedules(owner).Run(ctx, created.ID)
			if err != nil {
				t.Fatal(err)
			}
			run, err := runtime.Resume(ctx, id)
			if err != nil {
				t.Fatal(err)
			}
			harness.Follow(t, run)
			for want := range 2 {
				deleted, err := store.(journal.Deleter).DeleteRuns(ctx, journal.Deletion{Tenant: owner.Tenant, FinishedBefore: time.Now().Add(time.Hour)})
				if deleted != want || err != nil {
					t.Fatalf("retention deleted %d Runs, want %d: %v", deleted, want, err)
				}
				// Any change of the schedule records the outcome.
				if paused, err := runtime.Schedules(owner).Pause(ctx, created.ID); err != nil || paused.Recent[0].Status != "completed" {
					t.Fatalf("got %+v, %v", paused, err)
				}
			}
		})
	}
}
