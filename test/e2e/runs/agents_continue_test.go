package runs_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// tracingStore lists the calls that concern one Run, such as "read child". An append is named by its last record.
type tracingStore struct {
	journal.Store
	mu    sync.Mutex
	calls []string
}

func (s *tracingStore) Unwrap() journal.Store { return s.Store }

func (s *tracingStore) note(call, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if runstore.ParentID(id) != "" {
		s.calls = append(s.calls, call+" child")
	} else if id != "" {
		s.calls = append(s.calls, call+" parent")
	}
}

func (s *tracingStore) trace() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.calls, ", ")
}

func (s *tracingStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	s.note(string(records[len(records)-1].Entry.Type()), id)
	return s.Store.Append(ctx, id, expected, records)
}

func (s *tracingStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	s.note("read", id)
	return s.Store.Read(ctx, id, after)
}

func (s *tracingStore) Runs(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	s.note("list", query.RunID)
	return s.Store.Runs(ctx, query)
}

// gatedChild is [commands], but the task "stop" waits until release is closed.
type gatedChild struct{ release chan struct{} }

func (g gatedChild) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if request.Messages[0].Text == "stop" {
		select {
		case <-g.release:
		case <-ctx.Done():
		}
	}
	return commands{}.Generate(ctx, request, onText)
}

// settle is long enough in virtual time for a parent to start waiting, and ends between two ticks of the scheduler.
const settle = 350 * time.Millisecond

func TestParent_ContinuesWithoutBeingLoadedAgain(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store, port := &tracingStore{Store: harness.NewStore(t)}, gatedChild{make(chan struct{})}
		f := newFixtureWithModel(t, port, psych.Options{Store: store}, nil)
		run := f.start("child:stop")
		time.Sleep(settle)
		close(port.release)
		f.wait(run, journal.StateCompleted)
		const want = "run_finished child, run_continued parent, read child, turn_started parent, run_finished parent"
		if got := store.trace(); !strings.Contains(got, want) {
			t.Errorf("the store received %s\nwant %s", got, want)
		}
	})
}

func TestParent_ContinuesAfterAnotherProcessHasWrittenToIt(t *testing.T) {
	for name, test := range map[string]struct {
		write func(ctx context.Context, other treeFixture, id string) error
		want  journal.RunState
	}{
		"claim": {func(ctx context.Context, other treeFixture, id string) error {
			_, err := other.Resume(ctx, id)
			return err
		}, journal.StateCompleted},
		"cancellation": {func(ctx context.Context, other treeFixture, id string) error {
			return other.Runs().Cancel(ctx, id, "ann")
		}, journal.StateAborted},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options, port := psych.Options{Store: harness.NewStore(t)}, gatedChild{make(chan struct{})}
				f, other := newFixtureWithModel(t, port, options, nil), newFixtureWithModel(t, port, options, nil)
				run, start := f.start("child:stop"), time.Now()
				time.Sleep(settle / 2)
				if err := test.write(t.Context(), other, run.ID()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(settle / 2)
				close(port.release)
				if f.wait(run, test.want); time.Since(start) > 3*time.Second {
					t.Errorf("the parent finished after %s, so only its timer woke it", time.Since(start))
				}
				outcomes := slices.DeleteFunc(slices.Collect(run.Records()), func(r journal.Record) bool { return r.Entry.Type() != journal.TypeToolCallFinished })
				if len(outcomes) != 1 {
					t.Errorf("the call has %d outcomes", len(outcomes))
				}
			})
		})
	}
}
