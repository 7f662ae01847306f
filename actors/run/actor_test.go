package run_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/mcp/processlimit"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testFollower records a Run's events, and panics on the first few ToolCallStarted records.
type testFollower struct {
	mu      sync.Mutex
	panics  int
	records map[int64]journal.Record
	ends    int
	err     error
}

func (f *testFollower) Recorded(record journal.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.records[record.Seq] = record
	if _, started := record.Entry.(journal.ToolCallStarted); started && f.panics > 0 {
		f.panics--
		panic("in the follower")
	}
}

func (f *testFollower) Said(string) {}

func (f *testFollower) Ended(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ends++; f.ends == 1 {
		f.err = err
	}
}

// fakeDeps provides a host tool that counts its calls, and a model that requests it once.
type fakeDeps struct {
	mu    sync.Mutex
	calls int
}

func (a *fakeDeps) Offered([]string) []offer.HostTool {
	return []offer.HostTool{{Name: "count", Class: narrow.ReadOnly}}
}

func (a *fakeDeps) Call(context.Context, messages.Scope, string, json.RawMessage) (run.HostResult, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls++
	return run.HostResult{Text: "counted"}, nil
}

func (a *fakeDeps) Grant(string, string) narrow.Grant { return narrow.All() }

func (a *fakeDeps) Describe(messages.Scope, string) string { return "" }

func (a *fakeDeps) TargetInRun(context.Context, *journal.RunStarted, spec.Server, string) (*messages.Target, error) {
	return nil, errors.New("unexpected server")
}

func (a *fakeDeps) Reload(context.Context, messages.Scope, spec.Server) {}

func (a *fakeDeps) ConversationSession(_ context.Context, runID string, _ *journal.RunStarted) (string, error) {
	return runID, nil
}

func (a *fakeDeps) Unconnected(_ context.Context, _ messages.Scope, servers []spec.Server) []error {
	return make([]error, len(servers))
}

func (a *fakeDeps) WaitsForStart(*messages.Target) bool { return false }

func (a *fakeDeps) BookProcesses(processlimit.Request) processlimit.Booking {
	return processlimit.Booking{}
}

func (a *fakeDeps) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if len(request.Messages) == 1 {
		return model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: "count"}}}, nil
	}
	return model.Response{Text: "done"}, nil
}

// boom makes a Run's actor panic.
type boom struct{}

func panicOnBoom(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		if _, explodes := envelope.Message.(boom); explodes {
			panic("boom")
		}
		next(ctx, envelope)
	}
}

// runScenario executes one Run whose follower panics the given number of times, and then calls check. It
// crashes the Run's actor after each pause.
func runScenario(t *testing.T, wrap func(journal.Store) journal.Store, panics int, check func(t *testing.T, a *fakeDeps, f *testFollower, log []journal.Record), pauses ...time.Duration) {
	t.Helper()
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, Tools: []string{"count"}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Bubble(t, func(t *testing.T) {
		system, a := supervise.NewSystem(zap.NewNop()), &fakeDeps{}
		base := memory.New(0)
		begun := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
		if err := base.Append(t.Context(), "run_1", 0, begun); err != nil {
			t.Fatal(err)
		}
		store := wrap(base)
		runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
			Model: a, Store: store, Targets: a, Hosts: a, Planes: a, Clock: time.Now, Logger: zap.NewNop(), Lease: 10 * time.Second,
			Approvals:  func() approval.Rules { return approval.Rules{} },
			Middleware: []actor.ReceiverMiddleware{panicOnBoom},
		}))
		f := &testFollower{panics: panics, records: map[int64]journal.Record{}}
		system.Root.Send(runs, run.Drive{RunID: "run_1", Version: version, Scope: messages.Scope{Tenant: "acme"}, Log: begun, Begun: true, Follower: f})
		for _, pause := range pauses {
			time.Sleep(pause)
			system.Root.Send(system.NewLocalPID(runs.GetId()+"/run/run_1"), boom{})
		}
		time.Sleep(9 * time.Minute)
		log, err := store.Read(t.Context(), "run_1", 0)
		if err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		a.mu.Lock()
		check(t, a, f, log)
		a.mu.Unlock()
		f.mu.Unlock()
		if err := system.Root.StopFuture(runs).Wait(); err != nil {
			t.Error(err)
		}
		supervise.Shutdown(system)
		time.Sleep(time.Second)
	})
}

func outcomes(log []journal.Record) map[journal.Outcome]int {
	found := map[journal.Outcome]int{}
	for _, record := range log {
		if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
			found[finished.Outcome]++
		}
	}
	return found
}

func TestRun_ResumesFromJournalAfterPanic(t *testing.T) {
	runScenario(t, unwrapped, 1, func(t *testing.T, a *fakeDeps, f *testFollower, log []journal.Record) {
		finished, ok := log[len(log)-1].Entry.(journal.RunFinished)
		if !ok || finished.State != journal.StateCompleted || f.err != nil || len(f.records) != len(log) {
			t.Errorf("the run ended %+v (%v), %d of %d records were delivered", finished, f.err, len(f.records), len(log))
		}
		if got := outcomes(log); got[journal.OutcomeUnknown] != 1 || len(got) != 1 || a.calls > 1 {
			t.Errorf("the call had outcomes %v and ran %d times", got, a.calls)
		}
	})
}

func TestRun_EndsAfterStoreFailureOrCrashLoop(t *testing.T) {
	runScenario(t, func(base journal.Store) journal.Store { return failingStore{base} }, 0, func(t *testing.T, _ *fakeDeps, f *testFollower, log []journal.Record) {
		if f.ends == 0 || failure.KindOf(f.err) != failure.KindInternal || len(log) != 1 {
			t.Errorf("with a journal that fails, the run ended %d times (%v), with %d records", f.ends, f.err, len(log))
		}
	})
	runScenario(t, unwrapped, 1<<30, func(t *testing.T, a *fakeDeps, f *testFollower, log []journal.Record) {
		finished, ok := log[len(log)-1].Entry.(journal.RunFinished)
		if !ok || finished.State != journal.StateFailed || finished.Error.Kind != failure.KindInternal || f.ends == 0 {
			t.Errorf("the run ended %+v, Ended called %d times", log[len(log)-1], f.ends)
		}
		if got := outcomes(log); got[journal.OutcomeUnknown] != 1 || len(got) != 1 || a.calls > 1 {
			t.Errorf("the call had outcomes %v and ran %d times", got, a.calls)
		}
	})
}

// failingStore fails every append.
type failingStore struct{ journal.Store }

func (failingStore) Append(context.Context, string, int64, []journal.Record) error {
	return errors.New("the disk is full")
}

// An actor that crashes during an append must not mistake that append for another owner's.
func TestRun_SurvivesPanicDuringSlowAppend(t *testing.T) {
	for _, cancellable := range []bool{true, false} {
		runScenario(t, func(base journal.Store) journal.Store { return slowStore{base, cancellable} }, 0, func(t *testing.T, a *fakeDeps, f *testFollower, log []journal.Record) {
			finished, ok := log[len(log)-1].Entry.(journal.RunFinished)
			if !ok || finished.State != journal.StateCompleted || f.err != nil || a.calls > 1 {
				t.Errorf("store honors cancellation=%t: the run ended %+v (%v), its call ran %d times", cancellable, log[len(log)-1].Entry, f.err, a.calls)
			}
		}, time.Second, 2*time.Second, 2*time.Second, 2*time.Second, 1500*time.Millisecond)
	}
}

// slowStore delays each append, and may ignore cancellation.
type slowStore struct {
	journal.Store
	cancellable bool
}

func (s slowStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if !s.cancellable {
		ctx = context.WithoutCancel(ctx)
	}
	select {
	case <-time.After(2 * time.Second):
		return s.Store.Append(ctx, runID, expected, records)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestRun_StopsWhenAnotherOwnerAppends(t *testing.T) {
	runScenario(t, func(base journal.Store) journal.Store { return contendedStore{base} }, 0, func(t *testing.T, a *fakeDeps, f *testFollower, log []journal.Record) {
		if f.ends != 1 || failure.KindOf(f.err) != failure.KindBusy || a.calls != 0 || len(log) != 2 {
			t.Errorf("the loser ended %d times (%v), made %d calls and left %d records", f.ends, f.err, a.calls, len(log))
		}
	})
}

// contendedStore lets another owner append first.
type contendedStore struct{ journal.Store }

func (o contendedStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	other := journal.Record{RunID: runID, Seq: expected + 1, Entry: journal.RunContinued{Owner: "another"}}
	if err := o.Store.Append(ctx, runID, expected, []journal.Record{other}); err != nil {
		return err
	}
	return o.Store.Append(ctx, runID, expected, records)
}

// If the append of a call's start returns after the lease has expired, the call is made only if no other
// process has claimed the Run.
func TestRun_ChecksOwnershipAfterSlowAppend(t *testing.T) {
	for another, calls := range map[bool]int{true: 0, false: 1} {
		runScenario(t, func(base journal.Store) journal.Store { return lateStore{base, another} }, 0, func(t *testing.T, a *fakeDeps, f *testFollower, log []journal.Record) {
			if a.calls != calls || f.ends != 1 || (failure.KindOf(f.err) == failure.KindBusy) != another {
				t.Errorf("another owner=%t: %d calls were made, the run ended %v with %d records", another, a.calls, f.err, len(log))
			}
		})
	}
}

// lateStore acknowledges a call's start after the lease has expired, and may let another owner claim the Run
// first.
type lateStore struct {
	journal.Store
	another bool
}

func (l lateStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	err := l.Store.Append(ctx, runID, expected, records)
	if records[0].Entry.Type() != journal.TypeToolCallStarted || err != nil {
		return err
	}
	time.Sleep(11 * time.Second)
	if !l.another {
		return nil
	}
	taken := journal.Record{RunID: runID, Seq: expected + 2, Entry: journal.RunContinued{Owner: "another"}}
	return l.Store.Append(ctx, runID, expected+1, []journal.Record{taken})
}

func unwrapped(base journal.Store) journal.Store { return base }
