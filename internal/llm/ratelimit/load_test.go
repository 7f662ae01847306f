package ratelimit

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// eachSeed runs a script with the queue, once for each seed.
func eachSeed(t *testing.T, name string, script func(*testing.T, *simulation)) {
	t.Run(name, func(t *testing.T) {
		testenv.Bulky(t)
		t.Parallel()
		for seed := range *seeds {
			simulate(t, seed, true, func(s *simulation) { script(t, s) })
		}
	})
}

// used returns the fraction of a limit that has been used so far.
func (s *simulation) used(limit *ratelimited.Provider) float64 {
	return limit.Ideal().Seconds() / time.Since(s.started).Seconds()
}

func isAnn(user messages.Scope) bool { return user == ann }

// One process has the batch, and the other only chats. If the former kept the provider's allowance near zero, many chats
// would be rejected. The pace tries a higher rate each minute, so about one seed in ten misses the limit slightly.
func TestQueues_LeaveAShareForAnotherProcess(t *testing.T) {
	eachSeed(t, "no header", func(t *testing.T, s *simulation) {
		s.admit = limitOf(&ratelimited.Provider{Style: ratelimited.Silent, PerSecond: 10, Burst: 10})
		busy := newQueues()
		for range 100 {
			start(&s.running, func() {
				for s.ctx.Err() == nil {
					s.send(newClient(busy, ann), 500)
				}
			})
		}
		if p95 := s.chatFor(2*time.Minute, only(bob), 1); p95 > 1500*time.Millisecond {
			t.Errorf("the chats waited %v at the 95th percentile", p95)
		}
	})
}

func TestQueues_RejectionsWithAnotherCauseDoNotSlowOthers(t *testing.T) {
	for name, test := range map[string]struct {
		// runs is the number of Ann's Runs, which send one request of 1 MB each.
		runs  int
		admit admitter
		user  messages.Scope
	}{
		"one request that is too large": {1, func(_ messages.Scope, bytes int) (time.Duration, bool) { return 0, bytes < 1<<20 }, ann},
		"a user's own limit":            {200, func(user messages.Scope, _ int) (time.Duration, bool) { return time.Minute, user != ann }, amy},
	} {
		eachSeed(t, name, func(t *testing.T, s *simulation) {
			s.admit = test.admit
			for range test.runs {
				start(&s.running, func() { s.send(s.newRun(ann), 1<<20) })
				time.Sleep(10 * time.Millisecond)
			}
			if p95 := s.chatFor(2*time.Minute, only(test.user), 20); p95 > time.Second {
				t.Errorf("the other requests waited %v at the 95th percentile", p95)
			}
		})
	}
}

// Each batch has a limit of its own, as at a gateway. Bob sends four times as much as that, and is never rejected.
func TestQueues_ATenantsOwnLimitDoesNotSlowAnother(t *testing.T) {
	for _, tenants := range []int{1, 3} {
		for _, style := range ratelimited.Styles {
			eachSeed(t, fmt.Sprint(tenants, " limited, ", style), func(t *testing.T, s *simulation) { checkOwnLimits(t, s, tenants, style) })
		}
	}
}

func checkOwnLimits(t *testing.T, s *simulation, tenants int, style ratelimited.Style) {
	s.admit = acceptAll
	var limit *ratelimited.Provider
	var users []messages.Scope
	for i := range tenants {
		limited := messages.Scope{Tenant: fmt.Sprint("limited-", i)}
		users = append(users, limited)
		limit = &ratelimited.Provider{Style: style, PerSecond: 5, Burst: 5}
		s.admit = limiting(func(user messages.Scope) bool { return user == limited }, limitOf(limit), s.admit)
	}
	for _, user := range users {
		s.keepBusy(50, only(user))
	}
	p95 := s.chatFor(2*time.Minute, only(bob), 20)
	served, rejected := limit.Counts()
	waste := float64(rejected) / float64(served)
	t.Logf("p95 %.2f s; a batch got %.2f of its limit, with %.2f rejected per served", p95.Seconds(), s.used(limit), waste)
	if p95 > 100*time.Millisecond || s.used(limit) < 0.8 || waste > 0.2 {
		t.Error("want at most 0.1 s, at least 0.8 and at most 0.2")
	}
}

// Amy's request is far larger than those of Ann's batch, so the pace is ready for the batch much sooner.
func TestQueues_UsersOfALimitedTenantTakeTurns(t *testing.T) {
	eachSeed(t, "a large request", func(t *testing.T, s *simulation) {
		s.admit = limitOf(&ratelimited.Provider{Style: ratelimited.Seconds, PerSecond: 2, Burst: 2})
		s.keepBusy(50, only(ann))
		time.Sleep(30 * time.Second)
		c := s.newRun(amy)
		for range fewRejections {
			c.Rejected(s.ctx, Permit{Request: request}, Rejection{})
		}
		permit, err := c.Await(s.ctx, Options{Timeout: 2 * maxInterval}, Request{Model: "m", Bytes: 100_000})
		if err != nil || permit.number == 0 {
			t.Errorf("Amy got no turn in the queue: %v", err)
		}
	})
}

// After the outage, the chats take turns with Ann in the queue. Her low limit must not become theirs.
func TestQueues_AnOutageDoesNotTieOthersToAUsersLimit(t *testing.T) {
	testenv.Bulky(t)
	for name, users := range map[string]population{"another tenant": usersOf(36, bob.Tenant), "a colleague": only(amy)} {
		for _, style := range ratelimited.Styles {
			withinAMinute := func(with, _ outcome) bool { return with.failed == 0 && with.p95 <= time.Minute }
			check(t, fmt.Sprint(name, ", ", style), withinAMinute, func(s *simulation) outcome {
				limited := limiting(isAnn, limitOf(&ratelimited.Provider{Style: style, PerSecond: 2, Burst: 2}), acceptAll)
				s.admit = s.changing(30*time.Second, limited, s.changing(32*time.Second, s.atRandom(1, acceptAll), limited))
				s.keepBusy(50, only(ann))
				return s.outcome(s.chatFor(2*time.Minute, users, 20))
			})
		}
	}
}

// Without a header, the pace tries a higher rate each minute, so about one seed in ten misses the limit for p95 slightly.
func TestQueues_BatchesShareALimitEqually(t *testing.T) {
	for _, style := range ratelimited.Styles {
		eachSeed(t, string(style), func(t *testing.T, s *simulation) { checkEqualShares(t, s, style) })
	}
}

func checkEqualShares(t *testing.T, s *simulation, style ratelimited.Style) {
	provider := &ratelimited.Provider{Style: style, PerSecond: 10, Burst: 10}
	served := map[string]*atomic.Int64{"a": {}, "b": {}, "c": {}, bob.Tenant: {}}
	s.admit = func(user messages.Scope, bytes int) (time.Duration, bool) {
		retryAfter, accepted := provider.Admit(bytes)
		if accepted {
			served[user.Tenant].Add(1)
		}
		return retryAfter, accepted
	}
	s.keepBusy(150, usersOf(3, "a", "b", "c"))
	p95 := s.chatFor(10*time.Minute, only(bob), 1/0.6)
	counts := []int64{served["a"].Load(), served["b"].Load(), served["c"].Load()}
	ratio := float64(slices.Max(counts)) / float64(slices.Min(counts))
	t.Logf("p95 %.2f s; %.2f of the limit was used, and the largest share was %.2f times the smallest", p95.Seconds(), s.used(provider), ratio)
	if p95 > 2*time.Second || s.used(provider) < 0.8 || ratio > 1.5 {
		t.Error("want at most 2 s, at least 0.8 and at most 1.5")
	}
}

// Bob's batch keeps the queue pacing, and Ann's requests are rejected whatever the rate.
func TestQueues_AlwaysRejectedRequestsDoNotSlowABatch(t *testing.T) {
	for name, test := range map[string]struct{ runs, bytes int }{
		"one request that is too large": {1, 1 << 20},
		"a user's own limit":            {100, 500},
	} {
		eachSeed(t, name, func(t *testing.T, s *simulation) {
			provider := &ratelimited.Provider{Style: ratelimited.Seconds, PerSecond: 10, Burst: 10}
			rejectAll := func(messages.Scope, int) (time.Duration, bool) { return time.Second, false }
			s.admit = limiting(isAnn, rejectAll, limitOf(provider))
			s.keepBusy(200, only(bob))
			time.Sleep(10 * time.Second)
			for range test.runs {
				start(&s.running, func() { s.send(s.newRun(ann), test.bytes) })
			}
			time.Sleep(deadline)
			t.Logf("the batch got %.2f of the limit", s.used(provider))
			if s.used(provider) < 0.9 {
				t.Error("want at least 0.9")
			}
		})
	}
}
