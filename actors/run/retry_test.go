package run_test

import (
	"fmt"
	"slices"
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

// holdingPool lists an idempotent write, and records the calls and cancellations that it receives. For each of the first
// crashes calls, it crashes the Run's actor instead of responding, so that attempt stays pending. It then
// rejects the next call as often as rejections says. Any other call gets its result after a second.
type holdingPool struct {
	crashes, rejections int

	received chan string
}

// Receive implements [actor.Actor].
func (p *holdingPool) Receive(ctx actor.Context) {
	switch request := ctx.Message().(type) {
	case *messages.GetCatalogue:
		pay := &messages.Tool{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Class: "write", Idempotent: true}
		snapshot := &messages.Snapshot{Version: 1, Etag: "e", Tools: []*messages.Tool{pay}}
		ctx.Respond(&messages.Catalogue{RequestId: request.GetRequestId(), Snapshot: snapshot})
	case *messages.CancelCall:
		p.received <- fmt.Sprintf("cancel %s at %s", request.GetCallId(), request.GetTarget().GetServer())
	case *messages.CallTool:
		p.received <- "call " + request.GetCallId()
		if p.crashes > 0 {
			p.crashes--
			ctx.Send(ctx.Sender(), boom{})
			return
		}
		if p.rejections > 0 {
			for ; p.rejections > 0; p.rejections-- {
				ctx.Respond(&messages.CallDone{CallId: request.GetCallId(), Failure: &messages.Failure{
					Kind:         string(failure.KindMcpServerUnreachable),
					LeaseExpired: true,
				}})
			}
			return
		}
		root := ctx.ActorSystem().Root
		caller := ctx.Sender()
		time.AfterFunc(time.Second, func() {
			root.Send(caller, &messages.CallDone{CallId: request.GetCallId(), Sent: true, Result: &messages.ToolResult{Text: "paid"}})
		})
	}
}

// After a crash, two attempts at a write may be pending on different nodes. Once one has a result, the other must not be sent,
// because it could undo a later write. If both are rejected, the call is sent again only once.
func TestRun_CancelsTheOtherAttemptAtARetriedWrite(t *testing.T) {
	server := spec.Server{Name: "crm", URL: "https://crm.example/mcp"}
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{server}})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		crashes, rejections int
		want                []string
	}{
		{0, 0, []string{"call c"}},
		{1, 0, []string{"call c", "call c", "cancel c at crm"}},
		{1, 2, []string{"call c", "call c", "call c", "cancel c at crm"}},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			store := memory.New(0)
			started := []journal.Record{{RunID: "run_1", Seq: 1, At: time.Now(), Entry: journal.RunStarted{Spec: "s", Input: "go"}}}
			if err := store.Append(t.Context(), "run_1", 0, started); err != nil {
				t.Fatal(err)
			}
			system := supervise.NewSystem(zap.NewNop())
			holding := &holdingPool{crashes: test.crashes, rejections: test.rejections, received: make(chan string, 10)}
			pool := system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return holding }))
			deps := &serverDeps{}
			runs := system.Root.Spawn(run.SupervisorProps(run.Deps{
				Pool:             pool,
				Model:            deps,
				Store:            store,
				Targets:          deps,
				Hosts:            deps,
				Planes:           deps,
				Clock:            time.Now,
				Logger:           zap.NewNop(),
				Lease:            10 * time.Second,
				TrustAnnotations: true,
				Approvals:        func() approval.Rules { return approval.Rules{Never: []string{"crm__pay"}} },
				Middleware:       []actor.ReceiverMiddleware{panicOnBoom},
			}))
			system.Root.Send(runs, run.Drive{
				RunID:    "run_1",
				Version:  version,
				Scope:    messages.Scope{Tenant: "acme"},
				Log:      started,
				Begun:    true,
				Follower: &testFollower{records: map[int64]journal.Record{}},
			})
			time.Sleep(time.Minute)
			synctest.Wait()

			var got []string
			for len(holding.received) > 0 {
				got = append(got, <-holding.received)
			}
			log, err := store.Read(t.Context(), "run_1", 0)
			if !slices.Equal(got, test.want) || err != nil || outcomes(log)[journal.OutcomeOK] != 1 {
				t.Errorf("the pool got %q, want %q; the outcomes are %v (%v)", got, test.want, outcomes(log), err)
			}
			for _, pid := range []*actor.PID{runs, pool} {
				if err := system.Root.StopFuture(pid).Wait(); err != nil {
					t.Error(err)
				}
			}
			supervise.Shutdown(system)
			time.Sleep(time.Second)
		})
	}
}
