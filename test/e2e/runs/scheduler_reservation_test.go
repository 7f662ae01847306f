package runs_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// firstAppendStore replaces the next append that would create a Run in a reserved slot, which it recognizes by the
// Run's owner. If ofChild is set, it waits for the append of a sub-agent's Run.
type firstAppendStore struct {
	journal.Store
	ofChild bool
	// replacement receives the function that makes the real append. It is nil once it has been used.
	replacement atomic.Pointer[func(store func() error) error]
}

func (s *firstAppendStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	store := func() error { return s.Store.Append(ctx, id, expected, records) }
	started, isFirst := records[0].Entry.(journal.RunStarted)
	if !isFirst || started.Owner == "" || (started.Parent != nil) != s.ofChild {
		return store()
	}
	if replacement := s.replacement.Swap(nil); replacement != nil {
		return (*replacement)(store)
	}
	return store()
}

// A leaked reservation would have two effects: the tenant would lose a slot, and a drain would wait for it forever.
func TestReservation_IsReleasedOnEveryFailure(t *testing.T) {
	t.Parallel()
	failures := map[string]func(store func() error) error{
		"error":    func(func() error) error { return errStore },
		"conflict": func(func() error) error { return &journal.Conflict{} },
		"panic":    func(func() error) error { panic(errStore) },
		"error after the commit": func(store func() error) error {
			if err := store(); err != nil {
				return err
			}
			return errStore
		},
	}
	call := psych.ByClient("test", psych.Client{Tool: "crm__read", Arguments: "{}"})
	starts := map[string]struct {
		options []psych.StartOption
		queues  bool
	}{
		"start":           {},
		"start with key":  {options: []psych.StartOption{psych.Key("k")}},
		"batched call":    {options: []psych.StartOption{call}},
		"call with key":   {options: []psych.StartOption{call, psych.Key("k")}},
		"queue and claim": {queues: true},
	}
	for startName, start := range starts {
		for failureName, fail := range failures {
			t.Run(startName+"/"+failureName, func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					version := harness.Agent(t, nil, harness.ServerSpec(harness.NewLedger(t).Server))
					store := &firstAppendStore{Store: harness.NewStore(t)}
					runtime := newDurableRuntime(t, store, harness.ByInput(), func(o *psych.Options) { o.MaxRunsPerTenant = 1 })
					startServing(t, runtime)
					time.Sleep(100 * time.Millisecond) // until the first listing has shown that no Run is queued

					store.replacement.Store(&fail)
					err := errOrPanic(func() (err error) {
						if start.queues {
							_, err = runtime.Admit(t.Context(), harness.Acme, version, "crm__read")
						} else {
							_, err = runtime.Start(t.Context(), harness.Acme, version, "crm__read", start.options...)
						}
						return err
					})
					if err == nil || store.replacement.Load() != nil {
						t.Fatalf("want the append in a reserved slot to fail, but the start returned %v", err)
					}

					harness.WaitUntil(t, "a Run that was stored despite the error has finished", func() bool {
						time.Sleep(time.Second)
						stored, err := store.Runs(t.Context(), journal.Query{Limit: 1})
						check(t, err)
						return len(stored) == 0 || stored[0].Status.Ended()
					})
					synctest.Wait()
					next, err := runtime.Start(t.Context(), harness.Acme, version, "crm__read", call)
					if err != nil {
						t.Fatalf("the tenant's only slot is not free: %v", err)
					}
					harness.Follow(t, next)
					if err := runtime.Drain(harness.Timeout(t, time.Minute)); err != nil {
						t.Errorf("the drain did not finish: %v", err)
					}
				})
			})
		}
	}
}

func TestReservation_OfSubAgentIsReleasedAfterAnError(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := &firstAppendStore{Store: harness.NewStore(t), ofChild: true}
		fail := func(func() error) error { return errStore }
		store.replacement.Store(&fail)
		f := newTreeFixture(t, psych.Options{Store: store, Approvals: harness.NoApprovals}, nil)
		if _, err := f.Start(t.Context(), harness.Acme, f.version, "child:stop"); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, "the child's append has failed", func() bool { return store.replacement.Load() == nil })
		if err := f.Drain(harness.Timeout(t, time.Minute)); err != nil {
			t.Errorf("the drain did not finish: %v", err)
		}
	})
}

// errOrPanic returns the error of do, or the error with which it panics.
func errOrPanic(do func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = reason.(error)
		}
	}()
	return do()
}
