package ratelimit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/ratelimited"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// deadline is how long a simulated request is retried. It then counts as not served.
const deadline = 10 * time.Minute

// admitter is a provider's decision on one attempt.
type admitter func(user messages.Scope, bytes int) (retryAfter time.Duration, accepted bool)

func limitOf(p *ratelimited.Provider) admitter {
	return func(_ messages.Scope, bytes int) (time.Duration, bool) { return p.Admit(bytes) }
}

func acceptAll(messages.Scope, int) (time.Duration, bool) { return 0, true }

// simulation sends requests to a provider in virtual time, as durable Runs do. All its random numbers come from one seed.
type simulation struct {
	ctx     context.Context
	started time.Time
	running sync.WaitGroup
	// processes has the queues of each process. Without hasQueue they hear of no rejection, as with queue: false.
	processes []*Queues
	hasQueue  bool
	admit     admitter
	// responseTime is how long the provider takes to start a response.
	responseTime time.Duration

	mu                       sync.Mutex
	random                   *rand.Rand
	runs                     int
	served, rejected, failed int
}

// simulate calls script in virtual time, and then cancels the requests that are left.
func simulate(t *testing.T, seed uint64, hasQueue bool, script func(*simulation)) {
	testenv.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := &simulation{
			ctx:          ctx,
			started:      time.Now(),
			processes:    []*Queues{newQueues()},
			hasQueue:     hasQueue,
			responseTime: ratelimited.ResponseTime,
			random:       rand.New(rand.NewPCG(seed, 1)),
		}
		defer s.running.Wait()
		defer cancel()
		script(s)
	})
}

func (s *simulation) float() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.Float64()
}

// start runs f in a goroutine of the group, and returns once that has drawn its first random numbers. As long as no two
// goroutines draw at the same instant, a seed repeats its result.
func start(group *sync.WaitGroup, f func()) {
	group.Go(f)
	time.Sleep(time.Nanosecond)
}

// vary returns a duration within 10% of d, so that goroutines wake at different times.
func (s *simulation) vary(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.9 + 0.2*s.float()))
}

func (s *simulation) count(counter *int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	*counter++
	return *counter
}

// newRun returns the client of a new Run. The processes take turns.
func (s *simulation) newRun(user messages.Scope) *Client {
	return newClient(s.processes[s.count(&s.runs)%len(s.processes)], user)
}

// send repeats a request until it is accepted, and returns the time that it has lost.
func (s *simulation) send(c *Client, bytes int) time.Duration {
	started := time.Now()
	for attempt := 1; time.Since(started) < deadline && s.ctx.Err() == nil; attempt++ {
		travel := s.vary(time.Millisecond)
		permit, err := c.Await(s.ctx, Options{Timeout: deadline - time.Since(started)}, Request{Model: "m", Bytes: bytes})
		if err != nil {
			break
		}
		time.Sleep(travel)
		retryAfter, accepted := s.admit(c.run.Scope, bytes)
		if accepted {
			lost := time.Since(started)
			s.count(&s.served)
			time.Sleep(s.vary(s.responseTime))
			c.Accepted(permit)
			c.Finished(permit)
			return lost
		}
		s.count(&s.rejected)
		time.Sleep(s.vary(ratelimited.RejectionTime))
		if s.hasQueue {
			c.Rejected(s.ctx, permit, Rejection{RetryAfter: retryAfter})
		}
		_ = backoff.Sleep(s.ctx, min(backoff.Delay(attempt, retryAfter, s.float()), deadline))
	}
	s.count(&s.failed)
	return deadline
}

// population returns the user of the nth Run.
type population func(n int) messages.Scope

func only(user messages.Scope) population { return func(int) messages.Scope { return user } }

// usersOf returns a number of users, who are spread over the tenants.
func usersOf(count int, tenants ...string) population {
	return func(n int) messages.Scope {
		n %= count
		return messages.Scope{Tenant: tenants[n%len(tenants)], Principal: fmt.Sprint("user-", n)}
	}
}

// keepBusy starts workers that each send the small requests of new Runs, one after another, until the simulation ends.
func (s *simulation) keepBusy(workers int, users population) {
	for i := range workers {
		start(&s.running, func() {
			for s.ctx.Err() == nil {
				s.send(s.newRun(users(i)), 500)
			}
		})
		time.Sleep(s.vary(10 * time.Millisecond))
	}
}

// batch starts Runs of three requests, which take the sizes in turn. It returns when they have finished.
func (s *simulation) batch(runs int, users population, sizes []int) {
	var batch sync.WaitGroup
	for i := range runs {
		c := s.newRun(users(i))
		start(&batch, func() {
			for range 3 {
				if s.send(c, sizes[i%len(sizes)]) == deadline {
					return
				}
			}
		})
		time.Sleep(s.vary(4 * time.Second / time.Duration(max(runs, 400))))
	}
	batch.Wait()
}

// chat starts Runs of one request at random times until ctx is done, and returns the 95th percentile of their waits.
func (s *simulation) chat(ctx context.Context, users population, perSecond float64, bytes int) time.Duration {
	var waits []time.Duration
	var chats sync.WaitGroup
	for i := 0; backoff.Sleep(ctx, time.Duration(2*s.float()/perSecond*float64(time.Second))) == nil; i++ {
		start(&chats, func() {
			waited := s.send(s.newRun(users(i)), bytes)
			s.mu.Lock()
			defer s.mu.Unlock()
			waits = append(waits, waited)
		})
	}
	chats.Wait()
	slices.Sort(waits)
	return waits[(len(waits)-1)*95/100]
}

// chatFor is [simulation.chat] with small requests, for the given time.
func (s *simulation) chatFor(length time.Duration, users population, perSecond float64) time.Duration {
	ctx, cancel := context.WithTimeout(s.ctx, length)
	defer cancel()
	return s.chat(ctx, users, perSecond, 500)
}

// atRandom returns a provider that rejects a fraction of the requests whatever their rate, and passes the others to next.
func (s *simulation) atRandom(fraction float64, next admitter) admitter {
	return func(user messages.Scope, bytes int) (time.Duration, bool) {
		if s.float() < fraction {
			return 0, false
		}
		return next(user, bytes)
	}
}

// changing returns a provider that acts as first for the given time, and then as second.
func (s *simulation) changing(length time.Duration, first, second admitter) admitter {
	return func(user messages.Scope, bytes int) (time.Duration, bool) {
		if time.Since(s.started) < length {
			return first(user, bytes)
		}
		return second(user, bytes)
	}
}

// limiting returns a gateway that applies a limit to the users that match, and passes the others to next.
func limiting(matches func(messages.Scope) bool, limit, next admitter) admitter {
	return func(user messages.Scope, bytes int) (time.Duration, bool) {
		if matches(user) {
			return limit(user, bytes)
		}
		return next(user, bytes)
	}
}

// concurrent returns a provider that works on a number of requests at a time, each for the given time.
func (s *simulation) concurrent(slots int, length time.Duration) admitter {
	s.responseTime = length
	busy := make(chan struct{}, slots)
	return func(messages.Scope, int) (time.Duration, bool) {
		select {
		case busy <- struct{}{}:
			time.AfterFunc(s.vary(length), func() { <-busy })
			return 0, true
		default:
			return 0, false
		}
	}
}

// perMinute returns a provider that allows a number of requests in each minute, and requests a delay until the next.
func (s *simulation) perMinute(limit int) admitter {
	used := map[time.Duration]int{}
	return func(messages.Scope, int) (time.Duration, bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		elapsed := time.Since(s.started)
		minute := elapsed.Truncate(time.Minute)
		used[minute]++
		return (minute + time.Minute - elapsed).Round(time.Second), used[minute] <= limit
	}
}
