package run_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const lease = 10 * time.Second

// leasedRun is a Run of a process whose lease the test renews. The test also responds to the Run's calls.
type leasedRun struct {
	system     *actor.ActorSystem
	actor      *actor.PID
	store      journal.Store
	follower   *testFollower
	calls      chan *messages.CallTool
	leaseUntil atomic.Int64
}

// startLeasedRun starts a Run whose model calls crm__pay. Changes apply to its dependencies. It must be called in a
// synctest bubble.
func startLeasedRun(t *testing.T, changes ...func(*run.Deps)) *leasedRun {
	t.Helper()
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "crm", URL: "https://crm.example/mcp"}}})
	if err != nil {
		t.Fatal(err)
	}
	r := &leasedRun{
		system:   supervise.NewSystem(zap.NewNop()),
		store:    memory.New(0),
		follower: &testFollower{records: map[int64]journal.Record{}},
		calls:    make(chan *messages.CallTool, 10),
	}
	r.renewLease()
	begun := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
	if err := r.store.Append(t.Context(), "run_1", 0, begun); err != nil {
		t.Fatal(err)
	}
	pool := r.system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		if call, ok := ctx.Message().(*messages.CallTool); ok {
			r.calls <- call
			return
		}
		fakePool(ctx)
	}))
	fakes := &serverDeps{}
	deps := run.Deps{
		Model:      fakes,
		Store:      r.store,
		Pool:       pool,
		Targets:    fakes,
		Hosts:      fakes,
		Planes:     fakes,
		Lease:      lease,
		LeaseUntil: func() time.Time { return time.UnixMilli(r.leaseUntil.Load()) },
		Approvals:  func() approval.Rules { return approval.Rules{Selectors: []string{}} },
		Clock:      time.Now,
		Logger:     zap.NewNop(),
	}
	for _, change := range changes {
		change(&deps)
	}
	runs := r.system.Root.Spawn(run.SupervisorProps(deps))
	t.Cleanup(func() {
		_ = r.system.Root.StopFuture(runs).Wait()
		supervise.Shutdown(r.system)
		time.Sleep(time.Second) // idle worker goroutines exit after a delay
	})
	r.actor = r.system.NewLocalPID(runs.GetId() + "/run/run_1")
	r.system.Root.Send(runs, run.Drive{RunID: "run_1", Version: version, Scope: messages.Scope{Tenant: "acme"}, Log: begun, Begun: true, Follower: r.follower})
	return r
}

func (r *leasedRun) renewLease() { r.leaseUntil.Store(time.Now().Add(lease).UnixMilli()) }

// rejectAsExpired responds as a connection does if the call's SendByUnixMs passed while the call was queued.
func (r *leasedRun) rejectAsExpired(call *messages.CallTool) {
	r.system.Root.Send(r.actor, &messages.CallDone{CallId: call.GetCallId(), Failure: &messages.Failure{
		Kind:         string(failure.KindMcpServerUnreachable),
		Message:      "the lease on the run had expired",
		LeaseExpired: true,
	}})
}

func TestRun_SendsCallsWithTheExpiryOfItsLease(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r := startLeasedRun(t)
		call := <-r.calls
		if got, want := call.GetSendByUnixMs(), r.leaseUntil.Load(); got != want {
			t.Errorf("the call must be sent by %d, but the lease expires at %d", got, want)
		}

		time.Sleep(2 * lease)
		r.renewLease()
		r.rejectAsExpired(call)
		call = <-r.calls
		if got, want := call.GetSendByUnixMs(), r.leaseUntil.Load(); got != want {
			t.Errorf("the second attempt must be sent by %d, but the renewed lease expires at %d", got, want)
		}
	})
}

// A renewed lease does not show that the process still owns a Run, because another may have claimed it in between.
func TestRun_DoesNotResendCallAfterTakeover(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		r := startLeasedRun(t)
		call := <-r.calls

		time.Sleep(2 * lease)
		log, err := r.store.Read(t.Context(), "run_1", 0)
		if err != nil {
			t.Fatal(err)
		}
		last := int64(len(log))
		claim := journal.Record{RunID: "run_1", Seq: last + 1, At: time.Now(), Entry: journal.RunContinued{Owner: "other"}}
		if err := r.store.Append(t.Context(), "run_1", last, []journal.Record{claim}); err != nil {
			t.Fatal(err)
		}
		r.renewLease()
		r.rejectAsExpired(call)
		time.Sleep(lease)

		if len(r.calls) > 0 {
			t.Error("the call was sent again")
		}
		r.follower.mu.Lock()
		defer r.follower.mu.Unlock()
		if failure.KindOf(r.follower.err) != failure.KindBusy {
			t.Errorf("the run stopped with %v, want Busy", r.follower.err)
		}
	})
}

// countedTargets counts how often a server's credential is resolved.
type countedTargets struct {
	run.Targets
	count atomic.Int32
}

func (c *countedTargets) TargetInRun(ctx context.Context, started *journal.RunStarted, server spec.Server, session string) (*messages.Target, error) {
	c.count.Add(1)
	return c.Targets.TargetInRun(ctx, started, server, session)
}

func TestRun_ResolvesNoCredentialForDeniedCall(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		targets := &countedTargets{Targets: &serverDeps{}}
		r := startLeasedRun(t, func(deps *run.Deps) {
			deps.Targets = targets
			deps.Approvals = func() approval.Rules {
				return approval.Rules{Custom: []approval.Rule{{Name: "nothing", Then: journal.VerdictDeny}}}
			}
		})
		time.Sleep(time.Second)
		const listings = 2 // one in each turn
		if resolved := targets.count.Load(); resolved != listings || len(r.calls) > 0 {
			t.Errorf("the credential was resolved %d times, want %d, and %d calls were sent", resolved, listings, len(r.calls))
		}
	})
}
