package runs_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// Such a Run is due in the store all the time, so that a process notices if the function's backend has died.
func TestLoad_DoesNotCountARunThatWaitsForAFunction(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		runtime := harness.Start(t, psych.Options{
			Model:     psych.UseModel(harness.Play(harness.Ask(harness.Call("pay", "client__pay", `{}`)))),
			Store:     store,
			Approvals: approval.Rules{Never: []string{"client__pay"}},
		})
		var message conversation.Message
		message.Scope = harness.Acme
		message.Version = harness.Agent(t, func(s *spec.Spec) { s.ClientTools = true })
		message.Input = "Pay"
		message.ClientTools = []journal.ClientTool{{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true}}
		sent, err := bridge.Engine(runtime).Conversations.Send(t.Context(), message)
		check(t, err)
		expect := func(waiting int) {
			t.Helper()
			due, err := store.Orphans(t.Context(), time.Now(), 10)
			check(t, err)
			if load, err := runtime.Load(t.Context()); err != nil || load.Waiting != waiting || len(due) != 1 {
				t.Errorf("load = %+v, %v, with %d due Runs; want %d waiting", load, err, len(due), waiting)
			}
		}
		expect(1)
		run, err := runtime.Resume(t.Context(), sent.RunID)
		check(t, err)
		wantState(t, run, psych.StateSuspended)
		time.Sleep(time.Minute)
		expect(0)
	})
}

// queuedStore has one connection for reads, each of which takes a second once it is slow.
type queuedStore struct {
	journal.Store

	reads *connshare.Share
	slow  atomic.Bool
}

func (s *queuedStore) wait(ctx context.Context) error {
	if !s.slow.Load() {
		return nil
	}
	return s.reads.Do(ctx, "acme", func() error {
		time.Sleep(time.Second)
		return nil
	})
}

func (s *queuedStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	if err := s.wait(ctx); err != nil {
		return nil, err
	}
	return s.Store.Read(ctx, id, after)
}

func (s *queuedStore) Runs(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	if err := s.wait(ctx); err != nil {
		return nil, err
	}
	return s.Store.Runs(ctx, query)
}

func firstError[T any](sequence func(func(T, error) bool)) error {
	for _, err := range sequence {
		if err != nil {
			return err
		}
	}
	return nil
}

func TestFollowers_SurviveAQueueOfMoreThanThirtySeconds(t *testing.T) {
	t.Parallel()
	for name, follow := range map[string]func(context.Context, *psych.Runtime, string) error{
		"Follow": func(ctx context.Context, r *psych.Runtime, id string) error {
			return firstError(r.Runs().Follow(ctx, id, 0))
		},
		"Stream": func(ctx context.Context, r *psych.Runtime, id string) error { return firstError(r.Stream(ctx, id)) },
		"Wait": func(ctx context.Context, r *psych.Runtime, id string) error {
			_, err := r.Wait(ctx, id)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				store := &queuedStore{Store: harness.NewStore(t), reads: connshare.New(1)}
				runtime := newSchedulerRuntime(t, done, psych.Options{Store: store})
				run, err := runtime.Start(t.Context(), acme, agent(t), "go")
				check(t, err)
				wantState(t, run, journal.StateCompleted)
				store.slow.Store(true)
				var followers sync.WaitGroup
				for range 100 {
					followers.Go(func() {
						if err := follow(t.Context(), runtime, run.ID()); err != nil {
							t.Error(err)
						}
					})
				}
				followers.Wait()
				store.slow.Store(false)
			})
		})
	}
}
