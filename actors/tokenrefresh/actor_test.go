package tokenrefresh_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/tokenrefresh"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// keeper is a fake Keeper that issues tokens with a fixed lifetime after a delay.
type keeper struct {
	lifetime, delay time.Duration
	versions        atomic.Uint64
	// active counts the requests in flight, and flights all requests.
	active, flights atomic.Int64
	overlapped      atomic.Bool
	// err, if not nil, fails every request.
	err error
	// needsUser means that the grant is a user's, who can be prompted. unused means that no token is ever sent.
	needsUser, unused bool
	// refreshesFail makes every further refresh fail like an outage.
	refreshesFail atomic.Bool
	consents      atomic.Int64
}

func (k *keeper) get(ctx context.Context) (tokenrefresh.Token, error) {
	k.flights.Add(1)
	if k.active.Add(1) > 1 {
		k.overlapped.Store(true)
	}
	defer k.active.Add(-1)
	select {
	case <-time.After(k.delay):
	case <-ctx.Done():
		return tokenrefresh.Token{}, ctx.Err()
	}
	if k.err != nil {
		return tokenrefresh.Token{}, k.err
	}
	return tokenrefresh.Token{
		Version: k.versions.Add(1), Obtained: time.Now(), Expires: time.Now().Add(k.lifetime), Renewable: true,
	}, nil
}

func (*keeper) Restore(context.Context) (tokenrefresh.Token, error) { return tokenrefresh.Token{}, nil }

func (k *keeper) Renew(ctx context.Context, _ uint64, _ tokenrefresh.Refusal) (tokenrefresh.Token, error) {
	if k.refreshesFail.Load() {
		return tokenrefresh.Token{}, failure.New(failure.KindMcpServerUnreachable, "the token endpoint returned 502", nil)
	}
	return k.get(ctx)
}

func (k *keeper) Obtain(ctx context.Context, _ []string, _ tokenrefresh.Refusal, person bool) (tokenrefresh.Token, error) {
	if person {
		k.consents.Add(1)
	}
	return k.get(ctx)
}
func (k *keeper) Used(uint64) bool     { return !k.unused }
func (k *keeper) Accepted(uint64) bool { return !k.unused }

// parent stands in for the connection actor.
type parent struct {
	props  *actor.Props
	owner  atomic.Pointer[actor.PID]
	states chan string
}

func (p *parent) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		p.owner.Store(ctx.Spawn(p.props))
	case *messages.GrantStatus:
		p.states <- message.GetState()
	case *messages.NeedToken:
		ctx.Forward(p.owner.Load())
	}
}

func withOwner(t *testing.T, k *keeper, test func(t *testing.T, ask func(*messages.NeedToken) (*messages.TokenReady, error))) {
	testenv.Bubble(t, func(t *testing.T) {
		system := supervise.NewSystem(zap.NewNop())
		defer supervise.Shutdown(system)
		connection := &parent{states: make(chan string, 10_000), props: tokenrefresh.Props(tokenrefresh.Deps{
			Keeper: k, Scopes: func(challenge []string) []string { return challenge }, Server: "crm", Logger: zap.NewNop(),
			Interactive: k.needsUser, Reachable: k.needsUser,
		})}
		self := system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return connection }))
		test(t, func(request *messages.NeedToken) (*messages.TokenReady, error) {
			answer, err := supervise.Ask(t.Context(), system.Root, self, request)
			ready, _ := answer.(*messages.TokenReady)
			if err == nil {
				err = ready.GetFailure().Err()
			}
			return ready, err
		})
		_ = system.Root.StopFuture(self).Wait()
	})
}

func TestActor_ConcurrentCallersShareOneTokenRequest(t *testing.T) {
	k := &keeper{lifetime: time.Hour, delay: time.Second}
	withOwner(t, k, func(t *testing.T, ask func(*messages.NeedToken) (*messages.TokenReady, error)) {
		var callers sync.WaitGroup
		for range 50 {
			callers.Go(func() {
				if ready, err := ask(&messages.NeedToken{Status: 401}); err != nil || ready.GetVersion() != 1 {
					t.Errorf("%v, %v", ready, err)
				}
			})
		}
		callers.Wait()
		if k.versions.Load() != 1 || k.overlapped.Load() {
			t.Errorf("%d flights", k.versions.Load())
		}
	})
}

func TestActor_EachCallerHasItsOwnDeadline(t *testing.T) {
	k := &keeper{lifetime: time.Hour, delay: 10 * time.Second}
	withOwner(t, k, func(t *testing.T, ask func(*messages.NeedToken) (*messages.TokenReady, error)) {
		begun := time.Now()
		var callers sync.WaitGroup
		callers.Go(func() {
			_, err := ask(&messages.NeedToken{RequestId: "short", DeadlineUnixMs: begun.Add(2 * time.Second).UnixMilli()})
			if failure.KindOf(err) != failure.KindDeadlineExceeded || time.Since(begun) > 3*time.Second {
				t.Errorf("after %s: %v", time.Since(begun), err)
			}
		})
		callers.Go(func() {
			ready, err := ask(&messages.NeedToken{RequestId: "long", DeadlineUnixMs: begun.Add(20 * time.Second).UnixMilli()})
			if err != nil || ready.GetVersion() != 1 || time.Since(begun) < 10*time.Second {
				t.Errorf("after %s: %v, %v", time.Since(begun), ready, err)
			}
		})
		callers.Wait()
	})
}

// The server rejects a token and, much later, its replacement. Refreshes fail by then, so only a login can help.
func TestActor_PromptsForARejectedReplacementWhileRefreshesFail(t *testing.T) {
	k := &keeper{lifetime: time.Hour, needsUser: true, unused: true}
	withOwner(t, k, func(t *testing.T, ask func(*messages.NeedToken) (*messages.TokenReady, error)) {
		for _, request := range []*messages.NeedToken{{}, {Have: 1, Status: 401}} {
			if _, err := ask(request); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		k.refreshesFail.Store(true)
		_, err := ask(&messages.NeedToken{Have: 2, Status: 401})
		if err != nil || k.consents.Load() != 2 {
			t.Errorf("the user has logged in %d times, want 2 (%v)", k.consents.Load(), err)
		}
	})
}

// A used token is refreshed at a random time in the last fifth of its lifetime. The first token may be
// refreshed much earlier.
func TestActor_RefreshesBeforeExpiryWithJitter(t *testing.T) {
	moments := map[time.Duration]bool{}
	for range 8 {
		k := &keeper{lifetime: 100 * time.Second}
		withOwner(t, k, func(t *testing.T, ask func(*messages.NeedToken) (*messages.TokenReady, error)) {
			if _, err := ask(&messages.NeedToken{Status: 401}); err != nil {
				t.Fatal(err)
			}
			for i, earliest := range []time.Duration{20 * time.Second, 80 * time.Second} {
				version := uint64(i) + 1
				for k.versions.Load() < version {
					time.Sleep(100 * time.Millisecond)
				}
				begun := time.Now()
				for k.versions.Load() == version {
					time.Sleep(100 * time.Millisecond)
				}
				waited := time.Since(begun)
				moments[waited] = true
				if waited < earliest-time.Second || waited > 91*time.Second {
					t.Errorf("token %d was refreshed after %s", version, waited)
				}
			}
		})
	}
	if len(moments) < 3 {
		t.Errorf("16 tokens were refreshed at %d moments", len(moments))
	}
}

func TestActor_BacksOffWhileTokenEndpointIsDown(t *testing.T) {
	unavailable := failure.New(failure.KindMcpServerUnreachable, "the token endpoint is down", nil)
	k := &keeper{err: unavailable, delay: 10 * time.Millisecond}
	withOwner(t, k, func(t *testing.T, ask func(*messages.NeedToken) (*messages.TokenReady, error)) {
		_, err := ask(&messages.NeedToken{})
		if failure.KindOf(err) != failure.KindMcpServerUnreachable || err.Error() != "the token endpoint is down" {
			t.Errorf("%v", err)
		}
		before := k.flights.Load()
		for range 100 {
			if _, err := ask(&messages.NeedToken{}); err == nil || errors.Is(err, context.Canceled) {
				t.Errorf("%v", err)
			}
		}
		if after := k.flights.Load(); before != 4 || after > before+4 {
			t.Errorf("%d flights for the first caller and %d for 100 more", before, after-before)
		}
	})
}
