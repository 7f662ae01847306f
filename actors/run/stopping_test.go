package run_test

import (
	"testing"
	"testing/synctest"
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

// If Close has no time to drain, the scheduler may send another Run while the supervisor waits for its children to stop.
func TestSupervisor_StartsNoRunWhileItStops(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, Tools: []string{"count"}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		hold := func(next actor.ReceiverFunc) actor.ReceiverFunc {
			return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
				<-release
				next(ctx, envelope)
			}
		}
		system := supervise.NewSystem(zap.NewNop())
		store := memory.New(0)
		deps := &fakeDeps{}
		runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
			Model:      deps,
			Store:      store,
			Targets:    deps,
			Hosts:      deps,
			Planes:     deps,
			Clock:      time.Now,
			Logger:     zap.NewNop(),
			Approvals:  func() approval.Rules { return approval.Rules{} },
			Middleware: []actor.ReceiverMiddleware{hold},
		}))
		drive := func(id string) *testFollower {
			started := []journal.Record{{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
			if err := store.Append(t.Context(), id, 0, started); err != nil {
				t.Fatal(err)
			}
			follower := &testFollower{records: map[int64]journal.Record{}}
			scope := messages.Scope{Tenant: "acme"}
			system.Root.Send(runs, run.Drive{RunID: id, Version: version, Scope: scope, Log: started, Begun: true, Follower: follower})
			synctest.Wait()
			return follower
		}

		drive("run_1")
		stopped := system.Root.StopFuture(runs)
		synctest.Wait()
		late := drive("run_2")
		close(release)
		if err := stopped.Wait(); err != nil {
			t.Errorf("the supervisor has not stopped: %v", err)
		}
		late.mu.Lock()
		if failure.KindOf(late.err) != failure.KindCancelled || len(late.records) != 0 {
			t.Errorf("the late Run has ended with %v, after %d records", late.err, len(late.records))
		}
		late.mu.Unlock()
		supervise.Shutdown(system)
		time.Sleep(time.Second)
	})
}
