package tenants_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func numbered(id string, age time.Duration, entries ...journal.Entry) (records []journal.Record) {
	for i, entry := range entries {
		records = append(records, journal.Record{RunID: id, Seq: int64(i) + 1, At: time.Now().Add(-age).UTC(), Entry: entry})
	}
	return records
}

// loadWatcher is a store that reports the type of a Run's last record whenever the Run's log is loaded in more
// detail than [journal.DetailOutline].
type loadWatcher struct {
	journal.Store
	onLoad func(id string, last journal.Type)
}

func (w loadWatcher) Unwrap() journal.Store { return w.Store }

func (w loadWatcher) ReadPage(ctx context.Context, id string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	records, more, err := w.Store.(journal.Pager).ReadPage(ctx, id, after, detail)
	if detail != journal.DetailOutline && after == 0 && err == nil {
		w.onLoad(id, records[len(records)-1].Entry.Type())
	}
	return records, more, err
}

func lostStart(version spec.Version) journal.RunStarted {
	return journal.RunStarted{Spec: version.Name(), Version: version.Hash(), Definition: version.Canonical(), Scope: harness.Acme, Input: "go", Owner: "dead"}
}

func lostTakeovers(count int) []journal.Entry {
	return slices.Repeat([]journal.Entry{journal.TakeoverStarted{Owner: "dead"}, journal.RunContinued{Owner: "dead"}}, count)
}

func TestRecovery_IsCountedBeforeLoadingAndBounded(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		agent := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = time.Hour })
		progress := journal.RetryScheduled{Dependency: journal.DependencyModel, Owner: "dead"}
		cases := map[string]struct {
			age     time.Duration
			entries []journal.Entry
			want    failure.Kind
		}{
			"first":          {},
			"third":          {entries: lostTakeovers(2)},
			"after-progress": {entries: slices.Concat(lostTakeovers(3), []journal.Entry{progress}, lostTakeovers(2))},
			"fourth":         {entries: lostTakeovers(3), want: failure.KindRecoveryFailed},
			"cancelled":      {entries: []journal.Entry{journal.CancelRequested{By: "ann"}}, want: failure.KindCancelled},
			"overdue":        {age: 2 * time.Hour, want: failure.KindDeadlineExceeded},
		}
		store := harness.NewStore(t)
		for id, c := range cases {
			check(t, store.Append(t.Context(), id, 0, numbered(id, c.age, append([]journal.Entry{lostStart(agent)}, c.entries...)...)))
		}
		var recovered atomic.Bool
		runtime := harness.Start(t, psych.Options{Lease: 3 * time.Second, Model: psych.UseModel(harness.Play(harness.Say("done"))), Store: loadWatcher{store,
			func(id string, last journal.Type) {
				if !recovered.Load() && (cases[id].want != "" || last != journal.TypeTakeoverStarted) {
					t.Errorf("%s was loaded after its %s", id, last)
				}
			}}})
		go runtime.Serve(t.Context())
		for id, c := range cases {
			var end journal.RunFinished
			for record, err := range psych.NewRuns(store).Follow(t.Context(), id, 0) {
				end, _ = memoryMust(record, err)(t).Entry.(journal.RunFinished)
			}
			if got := failure.KindOf(end.Error.Err()); got != c.want {
				t.Errorf("%s ended with %q, want %q", id, got, c.want)
			}
		}
		recovered.Store(true)
		memoryWait(t, memoryMust(runtime.Retry(t.Context(), "fourth", spec.Version{}))(t), journal.StateCompleted)
	})
}

// Each Run gets its first response after ten seconds, and then waits for its second until the test ends.
func TestRecovery_SuspectAndOtherRunWaitOnlyForTheFirstProgress(t *testing.T) {
	t.Parallel()
	const responseTime = 10 * time.Second
	for _, takeovers := range [][]int{{0, 2}, {2, 0}} {
		harness.Virtual(t, func(t testing.TB) {
			store := harness.NewStore(t)
			agent := harness.Agent(t, nil)
			requested := make(chan time.Time, len(takeovers))
			slow := modelFunc(func(ctx context.Context, request model.Request) (model.Response, error) {
				if request.Messages[len(request.Messages)-1].Role == model.RoleTool {
					<-ctx.Done()
					return model.Response{}, ctx.Err()
				}
				requested <- time.Now()
				return harness.Ask(harness.Call("c", "missing", "{}")), backoff.Sleep(ctx, responseTime)
			})
			runtime := harness.Start(t, psych.Options{Lease: 3 * time.Second, Store: store, Model: psych.UseModel(slow)})
			go runtime.Serve(t.Context())
			var times []time.Time
			for _, count := range takeovers {
				id := fmt.Sprint("run", count)
				entries := append([]journal.Entry{lostStart(agent)}, lostTakeovers(count)...)
				check(t, store.Append(t.Context(), id, 0, numbered(id, 0, entries...)))
				times = append(times, <-requested)
			}
			if waited := times[1].Sub(times[0]); waited < responseTime || waited > responseTime+time.Second {
				t.Errorf("after %v takeovers, the second Run waited %s, want %s", takeovers, waited, responseTime)
			}
		})
	}
}

func TestRecovery_GracefulShutdownsAreNotCountedAsCrashes(t *testing.T) {
	t.Parallel()
	store, agent := harness.NewStore(t), harness.Agent(t, nil)
	check(t, store.Append(t.Context(), "run", 0, numbered("run", 0, lostStart(agent))))
	for range 5 {
		thinking := make(chan struct{})
		runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(modelFunc(func(ctx context.Context, _ model.Request) (model.Response, error) {
			close(thinking)
			<-ctx.Done()
			return model.Response{}, ctx.Err()
		}))})
		run := memoryMust(runtime.Resume(t.Context(), "run"))(t)
		ended := make(chan error, 1)
		go func() { _, err := run.Wait(t.Context()); ended <- err }()
		select {
		case <-thinking:
		case err := <-ended:
			t.Fatalf("the Run ended: %v", err)
		}
		check(t, runtime.Close(t.Context()))
	}
	runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(harness.Play(harness.Say("done")))})
	memoryWait(t, memoryMust(runtime.Resume(t.Context(), "run"))(t), journal.StateCompleted)
}
