package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

var (
	ann = messages.Scope{Tenant: "acme", Principal: "ann"}
	amy = messages.Scope{Tenant: "acme", Principal: "amy"}
	bob = messages.Scope{Tenant: "beta", Principal: "bob"}

	request = Request{Model: "m"}
	runs    atomic.Int64
)

// userKeys gives each user a key of their own.
type userKeys struct{}

func (userKeys) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	return secret.Credential{Identity: scope.Principal}, nil
}

// newQueues returns queues in which the tenant "own" has its own keys.
func newQueues() *Queues {
	return &Queues{
		Policy: func(tenant, _ string) (string, error) {
			return map[string]string{"own": "key"}[tenant], nil
		},
		Secrets:       userKeys{},
		Runs:          4000,
		RunsPerTenant: 2000,
		Logger:        zap.NewNop(),
	}
}

// newClient returns the client of a new root Run, which is newer than all before it.
func newClient(qs *Queues, user messages.Scope) *Client {
	number := runs.Add(1)
	id := fmt.Sprint("run_", -number) // IDs do not show the order
	return qs.NewClient(Run{ID: id, Scope: user, Root: id, RootStarted: func(context.Context) time.Time { return time.Unix(number, 0) }})
}

// reject sends a new Run's request, and reports its rejection.
func reject(t *testing.T, qs *Queues, user messages.Scope, r Request, rejection Rejection) {
	t.Helper()
	_, permit := delay(t, qs, user, r)
	newClient(qs, user).Rejected(t.Context(), permit, rejection)
}

// pauseFor rejects requests of the first user until their queue pauses. It then rejects the other users until they must
// enter it too.
func pauseFor(t *testing.T, qs *Queues, r Request, length time.Duration, users ...messages.Scope) {
	t.Helper()
	rejection := Rejection{RetryAfter: length}
	k, _ := qs.keyOf(t.Context(), &Run{Scope: users[0]}, r, false)
	for qs.find(k) == nil || !qs.find(k).pace.isPacing() {
		reject(t, qs, users[0], r, rejection)
	}
	for _, user := range users[1:] {
		for range fewRejections {
			newClient(qs, user).Rejected(t.Context(), Permit{Request: r}, rejection)
		}
	}
}

// pause makes the users' requests wait for maxPause.
func pause(t *testing.T, qs *Queues, users ...messages.Scope) {
	t.Helper()
	pauseFor(t, qs, request, time.Minute, users...)
}

// line records in which order requests leave the queue.
type line struct {
	t       *testing.T
	running sync.WaitGroup
	mu      sync.Mutex
	left    []string
}

func (l *line) join(c *Client, name string) {
	l.running.Go(func() {
		permit, err := c.Await(l.t.Context(), Options{MayLeave: true}, request)
		c.Accepted(permit)
		if errors.Is(err, ErrFull) {
			name = "-" + name
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.left = append(l.left, name)
	})
	synctest.Wait()
}

func (l *line) expect(want string) {
	l.t.Helper()
	l.running.Wait()
	if got := strings.Join(l.left, " "); got != want {
		l.t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestQueue_TenantsAndUsersTakeTurns(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann, amy, bob)
		l := &line{t: t}
		for _, user := range []messages.Scope{ann, ann, ann, amy, amy, bob, bob, bob} {
			l.join(newClient(qs, user), user.Principal)
		}
		if qs.Waiting() != 8 {
			t.Errorf("%d Runs wait, want 8", qs.Waiting())
		}
		l.expect("ann bob amy bob ann bob amy ann")
	})
}

func TestQueue_AlternatesBetweenOldestAndNewestRoot(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann, amy, bob)
		l := &line{t: t}
		var roots []*Client
		for range 5 {
			roots = append(roots, newClient(qs, ann))
		}
		for _, i := range []int{2, 0, 4, 1, 3} {
			l.join(roots[i], fmt.Sprint(i))
		}
		for _, i := range []int{0, 4} {
			child := roots[i].run
			child.ID += ".1"
			l.join(qs.NewClient(child), fmt.Sprint(i, ".1"))
		}
		l.expect("0 4 0.1 4.1 1 3 2")
	})
}

func TestQueue_FullQueueKeepsCapacityForOthersAndItsEnds(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		qs.RunsPerTenant = 8
		pause(t, qs, ann, amy, bob, messages.Scope{Tenant: "acme"})
		l := &line{t: t}
		var batch []*Client
		for range 5 {
			batch = append(batch, newClient(qs, ann))
		}
		for _, i := range []int{0, 1, 3, 2, 4} {
			l.join(batch[i], fmt.Sprint(i))
		}
		l.join(newClient(qs, amy), "amy")
		l.join(newClient(qs, messages.Scope{Tenant: "acme"}), "third")
		l.join(newClient(qs, bob), "bob")
		l.expect("-2 -1 -third 0 bob amy 4 3")
		if qs.Waiting() != 0 || len(qs.byUser) != 0 {
			t.Errorf("%d Runs of %d tenants are still counted", qs.Waiting(), len(qs.byUser))
		}
	})
}

func TestQueue_TenantsLeaveCapacityForAnother(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		qs.Runs = 6
		pause(t, qs, ann, amy, bob)
		l := &line{t: t}
		for _, user := range []messages.Scope{ann, ann, amy, bob} {
			l.join(newClient(qs, user), user.Principal)
		}
		l.expect("-amy ann bob ann")
	})
}

// delay returns how long a new Run's request waits.
func delay(t *testing.T, qs *Queues, user messages.Scope, r Request) (time.Duration, Permit) {
	t.Helper()
	started := time.Now()
	permit, err := newClient(qs, user).Await(t.Context(), Options{}, r)
	if err != nil {
		t.Fatal(err)
	}
	return time.Since(started), permit
}

func TestQueues_AreSeparateForEachEndpointKeyAndModel(t *testing.T) {
	carl := messages.Scope{Tenant: "own", Principal: "carl"}
	cleo := messages.Scope{Tenant: "own", Principal: "cleo"}
	for name, test := range map[string]struct {
		limited, user messages.Scope
		request       Request
		want          time.Duration
	}{
		"the same key":           {ann, bob, request, maxPause},
		"the default by name":    {ann, bob, Request{Endpoint: "default", Model: "m"}, maxPause},
		"another model":          {ann, bob, Request{Model: "other"}, 0},
		"another endpoint":       {ann, bob, Request{Endpoint: "other", Model: "m"}, 0},
		"a tenant's own key":     {ann, carl, request, 0},
		"the operator's key":     {carl, ann, request, 0},
		"the same key of a user": {carl, carl, request, maxPause},
		"another user's key":     {carl, cleo, request, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				qs := newQueues()
				pause(t, qs, test.limited)
				for range fewRejections {
					newClient(qs, test.user).Rejected(t.Context(), Permit{Request: test.request}, Rejection{})
				}
				if got, _ := delay(t, qs, test.user, test.request); got != test.want {
					t.Errorf("waited %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestQueue_TestsTheLimitWithOneRequestAndThenOpens(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, bob)
		for range 100 {
			waited, permit := delay(t, qs, bob, request)
			if waited != maxPause {
				t.Fatalf("a test waited %v, want %v", waited, maxPause)
			}
			newClient(qs, bob).Rejected(t.Context(), permit, Rejection{RetryAfter: time.Hour})
		}
		delay(t, qs, bob, request)
		if waited, _ := delay(t, qs, bob, request); waited != testTimeout {
			t.Errorf("the request after an unanswered test waited %v, want %v", waited, testTimeout)
		}
		time.Sleep(openAfter)
		if waited, permit := delay(t, qs, bob, request); waited != 0 || !permit.IsDirect() || len(qs.queues) != 0 {
			t.Errorf("after the pressure, a request waited %v, and %d queues are left", waited, len(qs.queues))
		}
	})
}

func TestQueue_IsEnteredOnlyByThoseWhoAreRejected(t *testing.T) {
	for name, test := range map[string]struct {
		// rejected are the users of the requests that are rejected after Ann's.
		rejected population
		count    int
		user     messages.Scope
		enters   bool
	}{
		"a colleague":                    {nil, 0, amy, false},
		"another tenant":                 {nil, 0, bob, false},
		"a user with two rejections":     {only(bob), fewRejections - 1, bob, false},
		"a user with three":              {only(bob), fewRejections, bob, true},
		"a tenant whose users have some": {usersOf(100, bob.Tenant), manyRejections - 1, bob, false},
		"a tenant whose users have many": {usersOf(100, bob.Tenant), manyRejections, bob, true},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				qs := newQueues()
				pause(t, qs, ann)
				for i := range test.count {
					reject(t, qs, test.rejected(i), request, Rejection{})
				}
				if waited, _ := delay(t, qs, test.user, request); (waited > 0) != test.enters {
					t.Errorf("waited %v", waited)
				}
			})
		})
	}
}

func TestAwait_LeavesAnExhaustedLimitForAFallback(t *testing.T) {
	for name, test := range map[string]struct {
		exhausted   []messages.Scope
		isAccepted  bool
		user        messages.Scope
		hasFallback bool
		want        error
	}{
		"the user's own limit":       {[]messages.Scope{ann}, false, ann, true, ErrExhausted},
		"another user's limit":       {[]messages.Scope{ann, ann}, false, bob, true, nil},
		"the limit of several users": {[]messages.Scope{ann, amy}, false, bob, true, ErrExhausted},
		"a limit that has ended":     {[]messages.Scope{ann, amy}, true, bob, true, nil},
		"no fallback":                {[]messages.Scope{ann, amy}, false, bob, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				qs := newQueues()
				pause(t, qs, ann, bob)
				for _, user := range test.exhausted {
					newClient(qs, user).Rejected(t.Context(), Permit{Request: request}, Rejection{RetryAfter: 2 * time.Hour})
				}
				if test.isAccepted {
					other := messages.Scope{Tenant: "other"}
					_, permit := delay(t, qs, other, request)
					newClient(qs, other).Accepted(permit)
				}
				c := newClient(qs, test.user)
				options := Options{HasFallback: test.hasFallback}
				started := time.Now()
				if _, err := c.Await(t.Context(), options, request); !errors.Is(err, test.want) || (time.Since(started) == 0) != (err != nil) {
					t.Errorf("got %v after %v, want %v", err, time.Since(started), test.want)
				}
				time.Sleep(maxPause)
				if _, err := c.Await(t.Context(), options, request); err != nil {
					t.Errorf("no request tests the limit after the pause: %v", err)
				}
			})
		})
	}
}

func TestClient_SeesOnlyTheRejectionsOfItsScope(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann, amy, bob)
		rejected := newClient(qs, ann)
		rejected.Rejected(t.Context(), Permit{Request: request}, Rejection{Reason: "this Run's"})
		newClient(qs, ann).Rejected(t.Context(), Permit{Request: request}, Rejection{Reason: "Ann's"})
		for c, want := range map[*Client]string{rejected: "this Run's", newClient(qs, ann): "Ann's", newClient(qs, amy): "", newClient(qs, bob): ""} {
			if _, err := c.Await(t.Context(), Options{Timeout: time.Millisecond}, request); err == nil || c.LastReason() != want {
				t.Errorf("%v got %v with the reason %q, want %q", c.run.Scope, err, c.LastReason(), want)
			}
		}
	})
}

// A Run without a store has only six attempts, which the search for the limit must not use up.
func TestRejected_ExcusesOnlyAPacedRequest(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann)
		isExcused := func(user messages.Scope) bool {
			_, permit := delay(t, qs, user, request)
			return newClient(qs, user).Rejected(t.Context(), permit, Rejection{})
		}
		if isExcused(bob) || isExcused(ann) {
			t.Error("a request that bypassed the queue, or tested the limit, was excused")
		}
		_, test := delay(t, qs, ann, request)
		newClient(qs, ann).Accepted(test)
		if !isExcused(ann) {
			t.Error("a paced request was not excused")
		}
	})
}

// A queue exists from the first rejection. Until it delays requests, each rejected request must back off by itself.
func TestAwait_ReportsBypassingOnlyAQueueThatDelaysOthers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		newClient(qs, ann).Rejected(t.Context(), Permit{Request: request}, Rejection{})
		_, early := delay(t, qs, bob, request)
		pause(t, qs, ann)
		_, beside := delay(t, qs, bob, request)
		_, paced := delay(t, qs, ann, request)
		if early.BesideQueue || !beside.BesideQueue || paced.BesideQueue {
			t.Errorf("BesideQueue is %v before pacing, %v beside it, and %v within it", early.BesideQueue, beside.BesideQueue, paced.BesideQueue)
		}
	})
}

// A new queue would not know who is being rejected.
func TestQueue_LastsWhileOneRunIsRejected(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		c := newClient(qs, ann)
		for i := range 5 {
			c.Rejected(t.Context(), Permit{Request: request}, Rejection{})
			time.Sleep(openAfter * 2 / 3)
			if qs.count.Load() != 1 {
				t.Fatalf("the queue was removed after rejection %d", i+1)
			}
		}
		time.Sleep(openAfter)
		if qs.count.Load() != 0 {
			t.Error("the queue has outlasted the rejections")
		}
	})
}

func TestQueue_DoesNotWaitForTheIntervalOfAHopelessRequest(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann, bob)
		huge := Request{Model: "m", Bytes: 1 << 20}
		c := newClient(qs, bob)
		var waited time.Duration
		for range fewRejections + 1 {
			for range fewRejections { // their holds would expire during the long intervals
				newClient(qs, ann).Rejected(t.Context(), Permit{Request: request}, Rejection{})
				newClient(qs, bob).Rejected(t.Context(), Permit{Request: request}, Rejection{})
			}
			_, other := delay(t, qs, ann, request)
			newClient(qs, ann).Accepted(other)
			started := time.Now()
			permit, err := c.Await(t.Context(), Options{}, huge)
			if err != nil {
				t.Fatal(err)
			}
			waited = time.Since(started)
			c.Rejected(t.Context(), permit, Rejection{})
		}
		if waited > time.Second {
			t.Errorf("the last attempt took up %v of the queue's time", waited)
		}
	})
}

func TestAwait_CancelledRequestLeaves(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann)
		ctx, cancel := context.WithCancel(t.Context())
		c := newClient(qs, ann)
		wasWaiting := false
		_, err := c.Await(ctx, Options{BeforeWait: func() {
			wasWaiting = c.IsWaiting()
			cancel()
		}}, request)
		if !errors.Is(err, context.Canceled) || !wasWaiting || c.IsWaiting() || qs.Waiting() != 0 {
			t.Errorf("got %v; it was waiting: %t; %d Runs still wait", err, wasWaiting, qs.Waiting())
		}
	})
}

func TestAwait_TakesTheFirstOfSeveralModels(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		qs := newQueues()
		pause(t, qs, ann)
		fallback := Request{Model: "fallback"}
		pauseFor(t, qs, fallback, time.Second, ann)
		permit, err := newClient(qs, ann).Await(t.Context(), Options{}, request, fallback)
		if err != nil || permit.Request != fallback || qs.Waiting() != 0 {
			t.Errorf("got %+v, %v, and %d Runs still wait", permit.Request, err, qs.Waiting())
		}
	})
}

func TestAwait_AllocatesNothingWithoutARateLimit(t *testing.T) {
	c := newClient(&Queues{}, ann)
	if n := testing.AllocsPerRun(10, func() {
		permit, _ := c.Await(t.Context(), Options{Timeout: time.Second}, request)
		c.Finished(permit)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
