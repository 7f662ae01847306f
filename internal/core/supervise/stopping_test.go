package supervise_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A failed top-level actor is stopped during its backoff. It must stay stopped, however long its children
// take.
func TestStopsForGood_PreventsRestartWhileStopping(t *testing.T) {
	for name, takes := range map[string]time.Duration{"its child stops immediately": 0, "its child takes a second": time.Second} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				system := supervise.NewSystem(zap.NewNop())
				defer supervise.Shutdown(system)
				child := actor.PropsFromFunc(func(ctx actor.Context) {
					if _, stopping := ctx.Message().(*actor.Stopping); stopping {
						time.Sleep(takes)
					}
				})
				top := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
					switch ctx.Message().(type) {
					case *actor.Started:
						ctx.Spawn(child)
					case string:
						panic("boom")
					}
				}, actor.WithReceiverMiddleware(supervise.StopsForGood()),
					actor.WithGuardian(supervise.Guardian(supervise.Pool, supervise.Watch{Logger: zap.NewNop()}))))
				system.Root.Send(top, "fail")
				synctest.Wait()
				if err := system.Root.StopFuture(top).Wait(); err != nil {
					t.Errorf("the actor did not stop: %v", err)
				}
				time.Sleep(time.Minute)
				if _, there := system.ProcessRegistry.GetLocal(top.GetId()); there {
					t.Error("the actor was revived")
				}
			})
		})
	}
}
