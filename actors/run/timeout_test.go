package run_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// serverDeps is fakeDeps for a Spec that names a server.
type serverDeps struct{ fakeDeps }

func (*serverDeps) TargetInRun(context.Context, *journal.RunStarted, spec.Server, string) (*messages.Target, error) {
	return &messages.Target{Server: "crm"}, nil
}

func (*serverDeps) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	time.Sleep(time.Millisecond) // so that the Run cannot finish before its supervisor kills it
	if len(request.Messages) == 1 {
		return model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: "crm__pay", Arguments: "{}"}}}, nil
	}
	return model.Response{Text: "done"}, nil
}

// fakePool responds to every request immediately.
func fakePool(ctx actor.Context) {
	switch request := ctx.Message().(type) {
	case *messages.GetCatalogue:
		ctx.Respond(&messages.Catalogue{RequestId: request.GetRequestId(), Snapshot: &messages.Snapshot{
			Version: 1, Etag: "e", Tools: []*messages.Tool{{Name: "pay", InputSchema: []byte(`{"type":"object"}`)}},
		}})
	case *messages.CallTool:
		ctx.Respond(&messages.CallDone{CallId: request.GetCallId(), Result: &messages.ToolResult{Text: "paid"}})
	}
}

// A Run must finish soon after the request's deadline if a response of the pool is lost, late or duplicated,
// or if the Run's actor is killed.
func TestRun_TimesOutLostResponses(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "crm", URL: "https://crm.example/mcp"}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		fault   faults.Fault
		within  time.Duration
		state   journal.RunState
		kind    failure.Kind
		outcome journal.Outcome
	}{
		"no fault": {
			fault: faults.Fault{What: faults.Drop, Where: "run", On: "none", When: faults.Nth(1)}, within: time.Second,
			state: journal.StateCompleted, outcome: journal.OutcomeOK,
		},
		"lost tool list": {
			fault: faults.Fault{What: faults.Drop, Where: "run", On: "Catalogue", When: faults.Nth(1)}, within: 66 * time.Second,
			state: journal.StateFailed, kind: failure.KindMcpServerUnreachable,
		},
		"lost call response": {
			fault: faults.Fault{What: faults.Drop, Where: "run", On: "CallDone", When: faults.Nth(1)}, within: 16 * time.Second,
			state: journal.StateCompleted, outcome: journal.OutcomeUnknown,
		},
		"late call response": {
			fault: faults.Fault{What: faults.Delay, Where: "run", On: "CallDone", When: faults.Nth(1), For: 20 * time.Second}, within: 16 * time.Second,
			state: journal.StateCompleted, outcome: journal.OutcomeUnknown,
		},
		"duplicate call response": {
			fault: faults.Fault{What: faults.Duplicate, Where: "run", On: "CallDone", When: faults.Nth(1)}, within: time.Second,
			state: journal.StateCompleted, outcome: journal.OutcomeOK,
		},
		"killed actor": {
			fault: faults.Fault{What: faults.KillChild, Where: "runs", On: "Drive", When: faults.Nth(1), Child: "run"}, within: time.Second,
			state: journal.StateFailed, kind: failure.KindInternal,
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				plan, store, deps := faults.New(t, test.fault), memory.New(0), &serverDeps{}
				system := supervise.NewSystem(zap.NewNop())
				pool := system.Root.Spawn(actor.PropsFromFunc(fakePool))
				begun := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
				if err := store.Append(t.Context(), "run_1", 0, begun); err != nil {
					t.Fatal(err)
				}
				runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
					Model: deps, Store: store, Pool: pool, Targets: deps, Hosts: deps, Planes: deps, Clock: time.Now,
					CallTimeout: 10 * time.Second, Approvals: func() approval.Rules { return approval.Rules{Selectors: []string{}} }, Logger: zap.NewNop(), Lease: 10 * time.Second,
					Middleware: append(plan.Delivery("run"), plan.Receive("run")...), SupervisorMiddleware: plan.Receive("runs"),
				}))
				f := &testFollower{records: map[int64]journal.Record{}}
				system.Root.Send(runs, run.Drive{RunID: "run_1", Version: version, Scope: messages.Scope{Tenant: "acme"}, Log: begun, Begun: true, Follower: f})
				time.Sleep(test.within)
				synctest.Wait()
				f.mu.Lock()
				ends := f.ends
				f.mu.Unlock()
				log, err := store.Read(t.Context(), "run_1", 0)
				end, ended := log[len(log)-1].Entry.(journal.RunFinished)
				if err != nil || !ended || ends == 0 || end.State != test.state {
					t.Errorf("last record %+v, Ended called %d times (%v)", log[len(log)-1].Entry, ends, err)
				}
				if test.kind != "" && (end.Error == nil || end.Error.Kind != test.kind) {
					t.Errorf("error = %+v", end.Error)
				}
				if got := outcomes(log); test.outcome != "" && (got[test.outcome] != 1 || len(got) != 1) {
					t.Errorf("the call had outcomes %v", got)
				}
				time.Sleep(time.Minute)
				if after, err := store.Read(t.Context(), "run_1", 0); err != nil || len(after) != len(log) {
					t.Errorf("%d records followed the end (%v)", len(after)-len(log), err)
				}
				for _, one := range []*actor.PID{runs, pool} {
					_ = system.Root.StopFuture(one).Wait()
				}
				supervise.Shutdown(system)
				time.Sleep(time.Second)
			})
		})
	}
}

// The router ends a late listing only if its caller says that it retries.
func TestRun_RetriesListingThatRouterEnded(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "crm", URL: "https://crm.example/mcp"}}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Bubble(t, func(t *testing.T) {
		store, deps, system := memory.New(0), &serverDeps{}, supervise.NewSystem(zap.NewNop())
		ended := false
		pool := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			listing, isListing := ctx.Message().(*messages.GetCatalogue)
			if isListing && !listing.GetRetries() {
				t.Error("the listing does not have Retries")
			}
			if !isListing || ended {
				fakePool(ctx)
				return
			}
			ended = true
			why := failure.New(failure.KindMcpServerUnreachable, "no node is available", messages.ErrOwnFault)
			ctx.Respond(&messages.Catalogue{RequestId: listing.GetRequestId(), Failure: messages.FailureOf(why)})
		}))
		begun := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
		if err := store.Append(t.Context(), "run_1", 0, begun); err != nil {
			t.Fatal(err)
		}
		runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
			Model: deps, Store: store, Pool: pool, Targets: deps, Hosts: deps, Planes: deps, Clock: time.Now, Logger: zap.NewNop(),
			CallTimeout: 10 * time.Second, Approvals: func() approval.Rules { return approval.Rules{Selectors: []string{}} }, Lease: 10 * time.Second,
		}))
		f := &testFollower{records: map[int64]journal.Record{}}
		system.Root.Send(runs, run.Drive{RunID: "run_1", Version: version, Scope: messages.Scope{Tenant: "acme"}, Log: begun, Begun: true, Follower: f})
		time.Sleep(10 * time.Second)
		synctest.Wait()
		log, err := store.Read(t.Context(), "run_1", 0)
		if end, _ := log[len(log)-1].Entry.(journal.RunFinished); err != nil || end.State != journal.StateCompleted || outcomes(log)[journal.OutcomeOK] != 1 {
			t.Errorf("last record %+v (%v)", log[len(log)-1].Entry, err)
		}
		for _, one := range []*actor.PID{runs, pool} {
			_ = system.Root.StopFuture(one).Wait()
		}
		supervise.Shutdown(system)
		time.Sleep(time.Second)
	})
}

// slowDeps is serverDeps with a model that takes a second.
type slowDeps struct{ serverDeps }

func (s *slowDeps) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	time.Sleep(time.Second)
	return s.serverDeps.Generate(ctx, request, onText)
}

func TestAbandon_StopsTheRunEvenIfAnActorPanicsOnIt(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "crm", URL: "https://crm.example/mcp"}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, where := range []string{"run", "runs"} {
		for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
			testenv.Bubble(t, func(t *testing.T) {
				fault := faults.Fault{What: what, Where: where, On: "Abandon", When: faults.Nth(1)}
				plan, store, deps, system := faults.New(t, fault), memory.New(0), &slowDeps{}, supervise.NewSystem(zap.NewNop())
				pool := system.Root.Spawn(actor.PropsFromFunc(fakePool))
				begun := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
				if err := store.Append(t.Context(), "run_1", 0, begun); err != nil {
					t.Fatal(err)
				}
				runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
					Model: deps, Store: store, Pool: pool, Targets: deps, Hosts: deps, Planes: deps, Clock: time.Now, Logger: zap.NewNop(),
					Approvals:  func() approval.Rules { return approval.Rules{Selectors: []string{}} },
					Middleware: plan.Receive("run"), SupervisorMiddleware: plan.Receive("runs"),
				}))
				f := &testFollower{records: map[int64]journal.Record{}}
				system.Root.Send(runs, run.Drive{RunID: "run_1", Version: version, Scope: messages.Scope{Tenant: "acme"}, Log: begun, Begun: true, Follower: f})
				time.Sleep(time.Second / 2)
				system.Root.Send(runs, run.Abandon{RunID: "run_1"})
				time.Sleep(time.Minute)
				log, _ := store.Read(t.Context(), "run_1", 0)
				f.mu.Lock()
				if last := log[len(log)-1].Entry.Type(); last != journal.TypeTurnStarted || f.err == nil || len(plan.Hits()) != 1 {
					t.Errorf("%s: the last record is %s, the follower got %v, and the hits are %v", fault, last, f.err, plan.Hits())
				}
				f.mu.Unlock()
				for _, one := range []*actor.PID{runs, pool} {
					_ = system.Root.StopFuture(one).Wait()
				}
				supervise.Shutdown(system)
				time.Sleep(time.Second)
			})
		}
	}
}
