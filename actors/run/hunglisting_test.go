package run_test

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

type seeminglyDurable struct{ journal.Store }

func (seeminglyDurable) Durable() bool { return true }

// poolThatHangs responds up to the first call, and then never again.
func poolThatHangs() *actor.Props {
	hangs := false
	return actor.PropsFromFunc(func(ctx actor.Context) {
		if !hangs {
			fakePool(ctx)
			_, hangs = ctx.Message().(*messages.CallTool)
		}
	})
}

// The listing for the second turn would time out after the deadline. It must end when the last 30 seconds start, and the
// listing for the report must take only a few of them.
func TestWrapUp_ServerHangs(t *testing.T) {
	const deadline = 10 * time.Minute
	version, err := spec.New(spec.Spec{
		Name:       "s",
		Model:      spec.Model{Model: "m"},
		MCPServers: []spec.Server{{Name: "crm", URL: "https://crm.example/mcp"}},
		Limits:     spec.Limits{WrapUp: true, Deadline: deadline},
	})
	testfail.On(t, err)
	testenv.Bubble(t, func(t *testing.T) {
		store := seeminglyDurable{memory.New(0)}
		deps := &serverDeps{}
		system := supervise.NewSystem(zap.NewNop())
		pool := system.Root.Spawn(poolThatHangs())
		runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
			Model:          deps,
			Store:          store,
			Pool:           pool,
			Targets:        deps,
			Hosts:          deps,
			Planes:         deps,
			Owner:          "p",
			Clock:          time.Now,
			ConnectTimeout: deadline,
			Approvals:      func() approval.Rules { return approval.Rules{Selectors: []string{}} },
			Logger:         zap.NewNop(),
		}))
		started := journal.RunStarted{Spec: "s", Input: "go", Guard: behaviour.Current, Owner: "p"}
		begun := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: started}}
		testfail.On(t, store.Append(t.Context(), "run_1", 0, begun))
		follower := &testFollower{records: map[int64]journal.Record{}}
		system.Root.Send(runs, run.Drive{RunID: "run_1", Version: version, Scope: messages.Scope{Tenant: "acme"}, Log: begun, Begun: true, Follower: follower})

		time.Sleep(deadline - 25*time.Second)
		records, err := store.Read(t.Context(), "run_1", 0)
		testfail.On(t, err)
		last := records[len(records)-1].Entry
		if end, _ := last.(journal.RunFinished); end.Text != "done" || end.State != journal.StateFailed {
			t.Errorf("the last record is not a report: %+v", last)
		}
		for _, one := range []*actor.PID{runs, pool} {
			_ = system.Root.StopFuture(one).Wait()
		}
		supervise.Shutdown(system)
		time.Sleep(time.Second)
	})
}
