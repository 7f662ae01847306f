package supervise

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// slowToRestart panics on any string. Its child does not stop until release is closed, which holds up the restart.
type slowToRestart struct{ release <-chan struct{} }

func (s slowToRestart) Receive(ctx actor.Context) {
	switch ctx.Message().(type) {
	case *actor.Started:
		ctx.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if _, stopping := ctx.Message().(*actor.Stopping); stopping {
				<-s.release
			}
		}))
	case string:
		panic("boom")
	}
}

func (slowToRestart) End(actor.Context) {}

// forwarder supervises one child, and forwards strings to it.
type forwarder struct {
	Restarts
	observer Watch
	child    *actor.Props
}

func (f *forwarder) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		withoutBackoff := func(_ time.Duration, due any) func() {
			ctx.Send(ctx.Self(), due)
			return func() {}
		}
		f.Supervise(f.observer, withoutBackoff, nil)
		ctx.Spawn(f.child)
	case RestartDue:
		f.Restart(ctx, message)
	case string:
		ctx.Forward(ctx.Children()[0])
	}
}

func TestRestarted_WaitsUntilChildrenHaveStopped(t *testing.T) {
	for name, props := range map[string]func(slowToRestart, Watch) *actor.Props{
		"a top-level actor with the middleware": func(slow slowToRestart, watch Watch) *actor.Props {
			return actor.PropsFromFunc(slow.Receive, actor.WithGuardian(Guardian(Runs, watch)), actor.WithReceiverMiddleware(ConfirmsRestarts))
		},
		"a child from Answering": func(slow slowToRestart, watch Watch) *actor.Props {
			child := Answering(watch.Logger, nil, func(*Ledger) Answerer { return slow })
			return actor.PropsFromProducer(func() actor.Actor { return &forwarder{observer: watch, child: child} })
		},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			system := NewSystem(zap.NewNop())
			defer Shutdown(system)
			var restarted atomic.Int32
			watch := Watch{Logger: zap.NewNop(), Observe: func(event supervision.Event) {
				if event.Decision == supervision.Restarted {
					restarted.Add(1)
				}
			}}
			release := make(chan struct{})
			pid := system.Root.Spawn(props(slowToRestart{release}, watch))
			system.Root.Send(pid, "panic")
			time.Sleep(time.Minute)
			if restarted.Load() != 0 {
				t.Errorf("%s: Restarted was sent while a child was still running", name)
			}
			close(release)
			synctest.Wait()
			if got := restarted.Load(); got != 1 {
				t.Errorf("%s: Restarted was sent %d times, want once", name, got)
			}
			system.Root.Stop(pid)
			synctest.Wait()
			if left := len(confirmationsOf(system).reports); left != 0 {
				t.Errorf("%s: %d stopped actors are still registered", name, left)
			}
		})
	}
}
