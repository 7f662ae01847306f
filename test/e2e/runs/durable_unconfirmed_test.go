package runs_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// unconfirmedStore commits one append but reports it as failed.
type unconfirmedStore struct {
	journal.Store
	loses atomic.Bool
}

// Append implements [journal.Store].
func (u *unconfirmedStore) Append(ctx context.Context, id string, after int64, records []journal.Record) error {
	err := u.Store.Append(ctx, id, after, records)
	if err == nil && u.loses.CompareAndSwap(true, false) {
		return errors.New("the connection broke after the commit")
	}
	return err
}

// A caller whose Start failed may retry, so a Run that was stored anyway must abort without doing anything,
// even if its process exits.
func TestStart_CancelsUnconfirmedRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for _, closes := range []bool{false, true} {
			tools := harness.NewLedger(t)
			version := harness.Agent(t, nil, harness.ServerSpec(tools.Server))
			store := &unconfirmedStore{Store: harness.NewStore(t)}
			runtime, other := newDurableRuntime(t, store, harness.ByInput(), nil), newDurableRuntime(t, store, harness.ByInput(), nil)
			startServing(t, other)
			// Starts that wrote nothing must not delay the cleanup.
			for range 100 {
				if _, err := runtime.Start(t.Context(), harness.Acme, version, "go on", psych.Following("run_nobodys")); err == nil {
					t.Fatal("Start accepted an unknown predecessor")
				}
			}
			store.loses.Store(true)
			if run, err := runtime.Start(t.Context(), harness.Acme, version, "crm__read"); err == nil {
				t.Fatalf("the run %s was started", run.ID())
			}
			if closes {
				if err := runtime.Close(t.Context()); err != nil {
					t.Error(err)
				}
			}
			var run journal.Summary
			harness.Eventually(t, "the run has ended", func() bool {
				listed, err := other.Runs().List(t.Context(), journal.Query{Limit: 1})
				if err == nil && len(listed) == 1 {
					run = listed[0]
				}
				return run.Status.Ended()
			})
			if run.Status != "aborted" || tools.Ran() != [3]int32{} {
				t.Errorf("the run is %+v, and tools have run %v times", run, tools.Ran())
			}
		}
	})
}

// With an idempotency key, the stored Run continues and the caller's retry returns it.
func TestStart_KeepsUnconfirmedRunWithKey(t *testing.T) {
	t.Parallel()
	for _, soon := range []bool{true, false} {
		tools := harness.NewLedger(t)
		version := harness.Agent(t, nil, harness.ServerSpec(tools.Server))
		store := &unconfirmedStore{Store: harness.NewStore(t)}
		runtime := newDurableRuntime(t, store, harness.ByInput(), nil)
		startServing(t, runtime)
		store.loses.Store(true)
		if _, err := runtime.Start(t.Context(), harness.Acme, version, "crm__read", psych.Key("order 7")); err == nil {
			t.Fatal("the run was started")
		}
		if !soon {
			harness.Eventually(t, "the run continues", func() bool { return tools.Ran() == [3]int32{1, 0, 0} })
		}
		run, err := runtime.Start(t.Context(), harness.Acme, version, "crm__read", psych.Key("order 7"))
		if err != nil {
			t.Fatal(err)
		}
		if result, err := run.Wait(t.Context()); err != nil || result.State != journal.StateCompleted || tools.Ran() != [3]int32{1, 0, 0} {
			t.Errorf("the run ended %+v (%v), and tools have run %v times", result, err, tools.Ran())
		}
	}
}
