package pool

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// laggingPool is a pool whose policy forbids the server "crm" until a call of Deps.CatchUp has loaded a newer one.
type laggingPool struct {
	t       *testing.T
	root    *actor.RootContext
	pid     *actor.PID
	sender  *actor.PID
	target  *messages.Target
	permits atomic.Bool
	// started receives a value for each call of Deps.CatchUp, which then waits for its result on results.
	started chan struct{}
	results chan error
	replies chan *messages.CallDone
}

func startLaggingPool(t *testing.T, middleware ...actor.ReceiverMiddleware) *laggingPool {
	system := supervise.NewSystem(zap.NewNop())
	t.Cleanup(func() { supervise.Shutdown(system) })
	p := &laggingPool{
		t:       t,
		root:    system.Root,
		target:  &messages.Target{Key: keyOf(t, "a", "host").Message(), Server: "crm"},
		started: make(chan struct{}, 10),
		results: make(chan error),
		replies: make(chan *messages.CallDone, 10),
	}
	p.pid = p.root.Spawn(Props(Deps{
		Logger:     zap.NewNop(),
		Middleware: middleware,
		Admit: func(key messages.PoolKey, target *messages.Target) error {
			if p.permits.Load() {
				return nil
			}
			return closeCRM(key, target)
		},
		CatchUp: func(context.Context) error {
			p.started <- struct{}{}
			return <-p.results
		},
		Connection: func(messages.PoolKey) *actor.Props {
			return actor.PropsFromFunc(func(ctx actor.Context) {
				if call, ok := ctx.Message().(*messages.CallTool); ok {
					ctx.Respond(&messages.CallDone{CallId: call.GetCallId(), Sent: true})
				}
			})
		},
	}))
	p.sender = p.root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		if done, ok := ctx.Message().(*messages.CallDone); ok {
			p.replies <- done
		}
	}))
	t.Cleanup(func() {
		close(p.results)
		p.root.StopFuture(p.pid).Wait()
		p.root.StopFuture(p.sender).Wait()
	})
	return p
}

// call sends a call, and returns once the pool has received it.
func (p *laggingPool) call(id string) {
	p.root.RequestWithCustomSender(p.pid, &messages.CallTool{CallId: id, Target: p.target}, p.sender)
	if _, err := p.root.RequestFuture(p.pid, &messages.ListConnections{RequestId: id}, time.Minute).Result(); err != nil {
		p.t.Fatal(err)
	}
}

func (p *laggingPool) wantFailure(id string, kind failure.Kind) error {
	p.t.Helper()
	done := <-p.replies
	err := done.GetFailure().Err()
	if done.GetCallId() != id || done.GetSent() || failure.KindOf(err) != kind {
		p.t.Errorf("got %v, want %s for the call %s", done, kind, id)
	}
	return err
}

func TestPool_LoadsThePolicyBeforeItDenies(t *testing.T) {
	p := startLaggingPool(t)
	p.call("early")
	<-p.started
	// The query that is in flight may miss the change that the second sender knows.
	p.call("late")
	p.results <- nil
	_ = p.wantFailure("early", failure.KindAccessDenied)
	<-p.started
	p.permits.Store(true)
	p.results <- nil
	if done := <-p.replies; done.GetCallId() != "late" || !done.GetSent() {
		t.Errorf("got %v, want the second call to be sent", done)
	}
}

func TestPool_DoesNotDenyByAPolicyThatItCannotConfirm(t *testing.T) {
	p := startLaggingPool(t)
	p.call("call")
	p.results <- errors.New("the store is down")
	if err := p.wantFailure("call", failure.KindMcpServerUnreachable); !errors.Is(err, messages.ErrOwnFault) {
		t.Errorf("the sender would not retry after %v", err)
	}
}

func TestPool_CancelsACallThatWaitsForThePolicy(t *testing.T) {
	p := startLaggingPool(t)
	p.call("cancelled")
	p.call("kept")
	p.root.RequestWithCustomSender(p.pid, &messages.CancelCall{CallId: "cancelled", Target: p.target}, p.sender)
	_ = p.wantFailure("cancelled", failure.KindCancelled)
	p.permits.Store(true)
	p.results <- nil
	if done := <-p.replies; done.GetCallId() != "kept" || !done.GetSent() {
		t.Errorf("got %v, want only the other call to be sent", done)
	}
}

func TestPool_RespondsToAHeldCallAfterAPanic(t *testing.T) {
	var panicked atomic.Bool
	p := startLaggingPool(t, func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if _, isResult := envelope.Message.(*async.Done); isResult && panicked.CompareAndSwap(false, true) {
				panic("injected")
			}
			next(ctx, envelope)
		}
	})
	p.call("lost")
	p.results <- nil
	if done := <-p.replies; done.GetCallId() != "lost" || done.GetFailure() == nil {
		t.Errorf("got %v, want a failure of the held call", done)
	}
	p.call("next")
	p.results <- nil
	_ = p.wantFailure("next", failure.KindAccessDenied)
}
