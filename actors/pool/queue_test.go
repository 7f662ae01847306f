package pool_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

func userTarget(t testing.TB, tenant string, user int) *messages.Target {
	to := target(t, tenant)
	to.Key.Principal = fmt.Sprint("user", user)
	return to
}

// The noisy tenant has more users than the pool has slots, and each connection always has a call in flight.
func TestPool_BusyTenantYieldsSlot(t *testing.T) {
	withPool(t, func(p *pool.Deps, _ *connection.Deps, _ *catalog.Deps) { p.MaxConnections, p.MaxPerTenant = 3, 3 }, func(t *testing.T, h *harness) {
		h.server.call = func(context.Context, *messages.CallTool) (*messages.ToolResult, error) {
			time.Sleep(2 * time.Second)
			return &messages.ToolResult{}, nil
		}
		var done atomic.Bool
		var noisy sync.WaitGroup
		for i := range 20 {
			noisy.Go(func() {
				time.Sleep(time.Duration(i%2) * time.Second)
				for !done.Load() {
					got := ask[*messages.CallDone](t, h, &messages.CallTool{CallId: "1", Target: userTarget(t, "noisy", i/2), Tool: "x"})
					if why := got.GetFailure(); why != nil && (why.GetKind() != string(failure.KindBusy) || got.GetSent()) {
						t.Errorf("a call of the noisy tenant ended %v", got)
					}
				}
			})
		}
		time.Sleep(5 * time.Second)
		if got := ask[*messages.CallDone](t, h, &messages.CallTool{CallId: "1", Target: target(t, "quiet"), Tool: "x"}); got.GetFailure() != nil {
			t.Errorf("the quiet tenant got %v", got)
		}
		done.Store(true)
		noisy.Wait()
	})
}

func TestPool_KeepsConnectionThatIsAboutToList(t *testing.T) {
	stalled := func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if _, opened := envelope.Message.(*actor.Started); opened {
				time.Sleep(3 * time.Second)
			}
			next(ctx, envelope)
		}
	}
	withPool(t, func(p *pool.Deps, _ *connection.Deps, c *catalog.Deps) {
		p.MaxConnections, c.Middleware = 1, []actor.ReceiverMiddleware{stalled}
	}, func(t *testing.T, h *harness) {
		first := h.system.Root.RequestFuture(h.pool, catalogueOf(t), time.Hour)
		time.Sleep(2 * time.Second)
		if got := ask[*messages.Catalogue](t, h, &messages.GetCatalogue{RequestId: "o", Target: target(t, "globex")}); got.GetFailure() != nil {
			t.Errorf("the second tenant got %v", got)
		}
		if got, err := first.Result(); err != nil || got.(*messages.Catalogue).GetFailure() != nil {
			t.Errorf("the first tenant got %v, %v", got, err)
		}
	})
}

type fullLimiter struct{}

func (fullLimiter) Enter(ctx context.Context, _, _ string) (func(), error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestConnection_TimeoutInLimiterIsBusy(t *testing.T) {
	for name, change := range map[string]func(*pool.Deps, *connection.Deps, *catalog.Deps){
		"dials":    func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.Dials = fullLimiter{} },
		"listings": func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.Listings = fullLimiter{} },
	} {
		t.Run(name, func(t *testing.T) {
			withPool(t, change, func(t *testing.T, h *harness) {
				request := catalogueOf(t)
				request.DeadlineUnixMs = time.Now().Add(time.Minute).UnixMilli()
				if got := ask[*messages.Catalogue](t, h, request); got.GetFailure().GetKind() != string(failure.KindBusy) {
					t.Errorf("got %v", got)
				}
			})
		})
	}
}

// oneProcess is a dialer that allows one open session.
type oneProcess struct{ *server }

func (o oneProcess) Dial(ctx context.Context, to *messages.Target) (connection.Session, error) {
	if o.open() > 0 {
		return nil, failure.New(failure.KindBusy, "max_processes", nil)
	}
	return o.server.Dial(ctx, to)
}

func TestPool_ClosesIdleProcessForTenantAtItsLimit(t *testing.T) {
	withPool(t, func(_ *pool.Deps, c *connection.Deps, _ *catalog.Deps) { c.Dialer = oneProcess{c.Dialer.(*server)} }, func(t *testing.T, h *harness) {
		for i, step := range []struct {
			tenant, user string
			after        time.Duration
			want         failure.Kind
		}{
			{"acme", "ann", 0, ""},
			{"acme", "bob", time.Second, failure.KindBusy},   // ann's process was used too recently
			{"globex", "bob", time.Minute, failure.KindBusy}, // it is not closed for another tenant
			{"acme", "bob", time.Second, failure.KindBusy},   // this closes it
			{"acme", "bob", time.Second, ""},
		} {
			time.Sleep(step.after)
			key, err := messages.NewPoolKey(messages.Scope{Tenant: step.tenant, Principal: step.user}, "stdio:local", messages.TransportStdio, "")
			if err != nil {
				t.Fatal(err)
			}
			got := ask[*messages.CallDone](t, h, &messages.CallTool{CallId: "1", Target: &messages.Target{Key: key.Message(), Server: "local"}, Tool: "x"})
			if got.GetFailure().GetKind() != string(step.want) {
				t.Errorf("step %d: got %v, want %q", i, got, step.want)
			}
		}
	})
}

func TestPool_SurvivesPanicOnProcessNeeded(t *testing.T) {
	for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
		plan := faults.New(t, faults.Fault{What: what, Where: "pool", On: "ProcessNeeded", When: faults.Nth(1)})
		withPool(t, func(p *pool.Deps, _ *connection.Deps, _ *catalog.Deps) { p.Middleware = plan.Receive("pool") }, func(t *testing.T, h *harness) {
			for range 2 {
				if got := ask[*messages.CallDone](t, h, &messages.CallTool{CallId: "1", Target: target(t, "acme"), Tool: "x"}); got.GetFailure() != nil {
					t.Errorf("%s: the call got %v", what, got)
				}
				h.system.Root.Send(h.pool, toolcall.ProcessNeeded{Tenant: "acme", Count: 1})
				time.Sleep(10 * time.Second)
			}
		})
		if len(plan.Hits()) != 1 {
			t.Errorf("%s: the hits are %v", what, plan.Hits())
		}
	}
}
