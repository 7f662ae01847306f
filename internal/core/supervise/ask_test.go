package supervise_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestAsk_ReturnsResponseOrError(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		system := supervise.NewSystem(zap.NewNop())
		defer supervise.Shutdown(system)
		echo := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			switch req := ctx.Message().(type) {
			case string:
				ctx.Respond(req)
				ctx.Respond("a second answer")
			case time.Duration: // gets no response
			}
		}))
		if answer, err := supervise.Ask(t.Context(), system.Root, echo, "hello"); answer != "hello" || err != nil {
			t.Errorf("%v, %v", answer, err)
		}
		short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if answer, err := supervise.Ask(short, system.Root, echo, time.Second); answer != nil || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v, %v", answer, err)
		}
		_ = system.Root.StopFuture(echo).Wait()
		if answer, err := supervise.Ask(t.Context(), system.Root, echo, "hello"); answer != nil || !errors.Is(err, supervise.ErrNobody) {
			t.Errorf("%v, %v", answer, err)
		}
	})
}

// This test relies on the race detector.
func TestAsk_ResponseRacesWithCancellation(t *testing.T) {
	system := supervise.NewSystem(zap.NewNop())
	defer supervise.Shutdown(system)
	slow := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		if cancel, ok := ctx.Message().(context.CancelFunc); ok {
			go cancel()
			ctx.Respond("late")
		}
	}))
	var asking sync.WaitGroup
	for range 200 {
		asking.Go(func() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			answer, err := supervise.Ask(ctx, system.Root, slow, cancel)
			if answer != "late" && !errors.Is(err, context.Canceled) {
				t.Errorf("%v, %v", answer, err)
			}
		})
	}
	asking.Wait()
	_ = system.Root.StopFuture(slow).Wait()
}
