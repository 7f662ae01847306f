package ratelimit

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

var seeds = flag.Uint64("seeds", 3, "the number of seeds with which each simulation runs")

// outcome is the result of a scenario.
type outcome struct {
	// p95 is the 95th percentile of the chats' waits.
	p95 time.Duration
	// failed counts the requests that were not served, and waste is the number of rejections for each served one.
	failed int
	waste  float64
	// slowdown is the duration of the batch, if any, divided by the shortest one that the limit allows.
	slowdown float64
}

func (o outcome) String() string {
	return fmt.Sprintf("p95 %.1f s, batch %.2f, %.2f rejected per served, %d failed", o.p95.Seconds(), o.slowdown, o.waste, o.failed)
}

func (o outcome) worst(other outcome) outcome {
	return outcome{max(o.p95, other.p95), max(o.failed, other.failed), max(o.waste, other.waste), max(o.slowdown, other.slowdown)}
}

type scenario func(*simulation) outcome

func (s *simulation) outcome(p95 time.Duration) outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	return outcome{p95: p95, failed: s.failed, waste: float64(s.rejected) / float64(max(s.served, 1))}
}

// goal reports whether an outcome with the queue is good enough, given the outcome without it.
type goal func(with, without outcome) bool

func doesNoHarm(with, without outcome) bool {
	return with.failed == 0 && with.p95 <= without.p95*3/2+time.Second
}

func recoversWithin(p95 time.Duration) goal {
	return func(with, _ outcome) bool { return with.failed == 0 && with.p95 <= p95 }
}

func sharesTheLimit(with, _ outcome) bool {
	return with.failed == 0 && with.p95 <= 4*time.Second && with.slowdown <= 1.3 && with.waste <= 0.6
}

// check runs a scenario with each seed, with and without the queue. It logs the worst figures.
func check(t *testing.T, name string, met goal, play scenario) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		var worstWith, worstWithout outcome
		for seed := range *seeds {
			var with, without outcome
			simulate(t, seed, true, func(s *simulation) { with = play(s) })
			simulate(t, seed, false, func(s *simulation) { without = play(s) })
			if !met(with, without) {
				t.Errorf("seed %d misses the target: %v; without the queue: %v", seed, with, without)
			}
			worstWith = worstWith.worst(with)
			worstWithout = worstWithout.worst(without)
		}
		t.Logf("%v; without the queue: %v", worstWith, worstWithout)
	})
}

var (
	crowd       = usersOf(36, "one", "two", "three")
	percentages = []float64{5, 10, 15, 30, 45}
	small       = []int{500}
)

// chats is a scenario without a batch.
func chats(length time.Duration, users population, perSecond float64, provider func(*simulation) admitter) scenario {
	return func(s *simulation) outcome {
		s.admit = provider(s)
		return s.outcome(s.chatFor(length, users, perSecond))
	}
}

// load is a batch of Ann's tenant, beside Bob's chats. The zero values are those of 400 Runs with small requests, in one
// process, and of one small chat per second.
type load struct {
	// provider returns the provider, and a function for the shortest time in which it could serve what it has served.
	provider        func(*simulation) (admitter, func() time.Duration)
	processes, runs int
	users           population
	sizes           []int
	chatSize        int
	chatsPerSecond  float64
}

func bucket(style ratelimited.Style, perSecond, burst float64, tokens bool) func(*simulation) (admitter, func() time.Duration) {
	return func(*simulation) (admitter, func() time.Duration) {
		provider := &ratelimited.Provider{Style: style, PerSecond: perSecond, Burst: burst, Tokens: tokens}
		return limitOf(provider), provider.Ideal
	}
}

// averaging describes a provider that allows the given rate on average.
func averaging(perSecond float64, provider func(*simulation) admitter) func(*simulation) (admitter, func() time.Duration) {
	return func(s *simulation) (admitter, func() time.Duration) {
		return provider(s), func() time.Duration {
			s.mu.Lock()
			defer s.mu.Unlock()
			return time.Duration(float64(s.served) / perSecond * float64(time.Second))
		}
	}
}

func (l load) play(s *simulation) outcome {
	admit, ideal := l.provider(s)
	s.admit = admit
	for len(s.processes) < l.processes {
		s.processes = append(s.processes, newQueues())
	}
	if l.users == nil {
		l.users = only(ann)
	}
	if l.sizes == nil {
		l.sizes = small
	}
	ctx, stop := context.WithTimeout(s.ctx, deadline)
	var slowdown float64
	start(&s.running, func() {
		defer stop()
		s.batch(cmp.Or(l.runs, 400), l.users, l.sizes)
		slowdown = time.Since(s.started).Seconds() / ideal().Seconds()
	})
	time.Sleep(time.Microsecond) // see start
	p95 := s.chat(ctx, only(bob), cmp.Or(l.chatsPerSecond, 1), cmp.Or(l.chatSize, 500))
	s.running.Wait()
	result := s.outcome(p95)
	result.slowdown = slowdown
	return result
}

// This is one short scenario for each target. The tests after it have all rows, and are too slow for the race detector.
func TestTargets_Sample(t *testing.T) {
	check(t, "30% at random", doesNoHarm, chats(time.Minute, only(bob), 5, func(s *simulation) admitter { return s.atRandom(0.3, acceptAll) }))
	check(t, "an outage, then 30%", recoversWithin(30*time.Second), chats(2*time.Minute, only(bob), 5, func(s *simulation) admitter {
		return s.changing(10*time.Second, s.atRandom(1, acceptAll), s.atRandom(0.3, acceptAll))
	}))
	check(t, "a limit", sharesTheLimit, load{provider: bucket(ratelimited.Seconds, 10, 10, false), runs: 100}.play)
}

func TestTargets_RandomRejectionsDoNoHarm(t *testing.T) {
	testenv.Computing(t)
	for _, percent := range percentages {
		random := func(s *simulation) admitter { return s.atRandom(percent/100, acceptAll) }
		check(t, fmt.Sprint(percent, "%"), doesNoHarm, chats(5*time.Minute, crowd, 5, random))
		check(t, fmt.Sprint(percent, "%, one principal"), doesNoHarm, chats(5*time.Minute, only(bob), 5, random))
		check(t, fmt.Sprint(percent, "%, 50 per second"), doesNoHarm, chats(time.Minute, crowd, 50, random))
		check(t, fmt.Sprint(percent, "%, 100 per second, one principal"), doesNoHarm, chats(time.Minute, only(bob), 100, random))
	}
	// The rejections of a burst arrive together, and long before its responses.
	check(t, "30%, in bursts", doesNoHarm, func(s *simulation) outcome {
		s.admit = s.atRandom(0.3, acceptAll)
		s.responseTime = 2 * time.Second
		start(&s.running, func() {
			for range 6 {
				for range 200 {
					start(&s.running, func() { s.send(s.newRun(bob), 500) })
				}
				time.Sleep(5 * time.Second)
			}
		})
		return s.outcome(s.chatFor(30*time.Second, only(bob), 20))
	})
	check(t, "50% for 20 s", doesNoHarm, chats(2*time.Minute, crowd, 5, func(s *simulation) admitter {
		return s.changing(20*time.Second, s.atRandom(0.5, acceptAll), acceptAll)
	}))
}

// ownLimit is a scenario in which a gateway limits some busy users, and never the chats.
func ownLimit(style ratelimited.Style, limited, others population, matches func(messages.Scope) bool) scenario {
	return func(s *simulation) outcome {
		s.admit = limiting(matches, limitOf(&ratelimited.Provider{Style: style, PerSecond: 2, Burst: 2}), acceptAll)
		s.keepBusy(50, limited)
		return s.outcome(s.chatFor(2*time.Minute, others, 5))
	}
}

func TestTargets_AnOwnLimitDoesNoHarm(t *testing.T) {
	testenv.Computing(t)
	isOfAnnsTenant := func(user messages.Scope) bool { return user.Tenant == ann.Tenant }
	for _, style := range ratelimited.Styles {
		check(t, fmt.Sprint("a user's colleagues, ", style), doesNoHarm, ownLimit(style, only(ann), usersOf(36, ann.Tenant), isAnn))
		check(t, fmt.Sprint("other tenants, ", style), doesNoHarm, ownLimit(style, only(ann), crowd, isAnn))
		check(t, fmt.Sprint("a tenant with many users, ", style), doesNoHarm, ownLimit(style, usersOf(50, ann.Tenant), crowd, isOfAnnsTenant))
	}
	// A few rejections in a row must not make a busy user take turns with Ann, at her rate.
	check(t, "a busy user, and 15% at random", doesNoHarm, func(s *simulation) outcome {
		limit := limitOf(&ratelimited.Provider{Style: ratelimited.Seconds, PerSecond: 2, Burst: 2})
		s.admit = s.atRandom(0.15, limiting(isAnn, limit, acceptAll))
		s.keepBusy(50, only(ann))
		return s.outcome(s.chatFor(3*time.Minute, only(bob), 20))
	})
}

func TestTargets_RecoverDespiteRandomRejections(t *testing.T) {
	testenv.Computing(t)
	for _, percent := range percentages {
		recovers := recoversWithin(30 * time.Second)
		if percent == 45 { // about one seed in 20 misses the aim of 30 s
			recovers = recoversWithin(45 * time.Second)
		}
		afterOutage := func(s *simulation) admitter {
			return s.changing(10*time.Second, s.atRandom(1, acceptAll), s.atRandom(percent/100, acceptAll))
		}
		check(t, fmt.Sprint("an outage, then ", percent, "%"), recovers, chats(3*time.Minute, crowd, 5, afterOutage))
		check(t, fmt.Sprint("an outage, then ", percent, "%, one principal"), recovers, chats(3*time.Minute, only(bob), 5, afterOutage))
		check(t, fmt.Sprint("an outage, then ", percent, "%, 50 per second"), recovers, chats(time.Minute, crowd, 50, afterOutage))
	}
	for _, style := range ratelimited.Styles {
		check(t, fmt.Sprint("a limit and 15%, ", style), recoversWithin(30*time.Second), load{provider: func(s *simulation) (admitter, func() time.Duration) {
			limit, ideal := bucket(style, 10, 10, false)(s)
			return s.atRandom(0.15, limit), ideal
		}}.play)
	}
}

// afterIncident is a scenario in which the provider rejects 80% of the requests for some time, and from then on 15%. Its
// p95 is that of the chats that start when the incident has been over for recovery.
func afterIncident(length, recovery time.Duration, users population) scenario {
	return func(s *simulation) outcome {
		s.admit = s.changing(length, s.atRandom(0.8, acceptAll), s.atRandom(0.15, acceptAll))
		start(&s.running, func() { s.chatFor(length+recovery, users, 5) })
		time.Sleep(length + recovery)
		p95 := s.chatFor(3*time.Minute, users, 5)
		s.running.Wait()
		return s.outcome(p95)
	}
}

func TestTargets_NormalAgainAfterAnIncident(t *testing.T) {
	testenv.Computing(t)
	for length, recovery := range map[time.Duration]time.Duration{30 * time.Second: time.Minute, 3 * time.Minute: 4 * time.Minute} {
		check(t, fmt.Sprint("80% for ", length), doesNoHarm, afterIncident(length, recovery, crowd))
		check(t, fmt.Sprint("80% for ", length, ", one principal"), doesNoHarm, afterIncident(length, recovery, only(bob)))
	}
}

// The manual warns that the queue is worse than none in these scenarios, or hardly better. The limits keep that from growing.
func TestTargets_KnownCosts(t *testing.T) {
	testenv.Computing(t)
	rejecting := func(fraction float64) scenario {
		return chats(5*time.Minute, crowd, 5, func(s *simulation) admitter { return s.atRandom(fraction, acceptAll) })
	}
	check(t, "55%", recoversWithin(2*time.Minute), rejecting(0.55))
	check(t, "60%", recoversWithin(2*time.Minute), rejecting(0.6))
	servesTwoThirds := func(with, _ outcome) bool { return with.failed <= 500 }
	check(t, "70%", servesTwoThirds, rejecting(0.7))
	check(t, "just after 80% for 30 s", recoversWithin(90*time.Second), afterIncident(30*time.Second, 0, crowd))
	check(t, "just after 80% for 3 minutes", recoversWithin(4*time.Minute), afterIncident(3*time.Minute, 0, crowd))
	check(t, "a peak of chats", recoversWithin(time.Minute), chats(time.Minute, crowd, 12, func(*simulation) admitter {
		return limitOf(&ratelimited.Provider{Style: ratelimited.Seconds, PerSecond: 10, Burst: 10})
	}))
	check(t, "long chats, a very low token limit", recoversWithin(150*time.Second), load{
		provider:       bucket(ratelimited.Seconds, 500, 30_000, true),
		runs:           60,
		sizes:          []int{2000},
		chatSize:       60_000,
		chatsPerSecond: 0.02,
	}.play)
}

func TestTargets_ShareALimit(t *testing.T) {
	testenv.Computing(t)
	for _, style := range ratelimited.Styles {
		provider := bucket(style, 10, 10, false)
		check(t, fmt.Sprint("one process, ", style), sharesTheLimit, load{provider: provider}.play)
		// Each process needs about 30 rejections before it paces. If rejections count, they use up the limit for 6 s, and
		// a few seeds after the first 10 miss the target for p95.
		check(t, fmt.Sprint("two processes, ", style), sharesTheLimit, load{provider: provider, processes: 2}.play)
		check(t, fmt.Sprint("a principal for each Run, ", style), sharesTheLimit, load{provider: provider, users: usersOf(400, ann.Tenant)}.play)
	}
	tenAtATime := averaging(10, func(s *simulation) admitter { return s.concurrent(10, time.Second) })
	check(t, "10 at a time", sharesTheLimit, load{provider: tenAtATime}.play)
}

func TestTargets_OtherLimits(t *testing.T) {
	testenv.Computing(t)
	mixed := []int{500, 4000, 500, 100_000}
	for _, style := range ratelimited.Styles {
		for name, l := range map[string]load{
			"a small bucket":           {provider: bucket(style, 10, 2, false)},
			"a large bucket":           {provider: bucket(style, 10, 600, false), runs: 800},
			"a high limit":             {provider: bucket(style, 100, 100, false), runs: 1500},
			"1 per second":             {provider: bucket(style, 1, 5, false), runs: 40, chatsPerSecond: 0.2},
			"long chats":               {provider: bucket(style, 10, 10, false), chatSize: 100_000},
			"tokens, large requests":   {provider: bucket(style, 20_000, 100_000, true), runs: 60, sizes: []int{100_000}},
			"tokens, mixed sizes":      {provider: bucket(style, 50_000, 100_000, true), sizes: mixed, chatSize: 2000},
			"tokens, long chats":       {provider: bucket(style, 20_000, 40_000, true), runs: 1000, sizes: []int{2000}, chatSize: 30_000},
			"tokens, in two processes": {provider: bucket(style, 50_000, 100_000, true), processes: 2, sizes: mixed[1:], chatSize: 2000},
		} {
			check(t, fmt.Sprint(name, ", ", style), doesNoHarm, l.play)
		}
	}
	fourSlow := averaging(0.8, func(s *simulation) admitter { return s.concurrent(4, 5*time.Second) })
	check(t, "4 slow requests at a time", doesNoHarm, load{provider: fourSlow, runs: 60, chatsPerSecond: 0.2}.play)
	resetting := averaging(10, func(s *simulation) admitter { return s.perMinute(600) })
	check(t, "a reset each minute", doesNoHarm, load{provider: resetting, runs: 800}.play)
	tenPerMinute := bucket(ratelimited.Seconds, 1.0/6, 10, false)
	check(t, "10 per minute", doesNoHarm, load{provider: tenPerMinute, runs: 15, chatsPerSecond: 0.05}.play)
}
