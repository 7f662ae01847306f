package connshare

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// caller returns the context of one call.
type caller func(context.Context) context.Context

func otherCall(ctx context.Context) context.Context { return ctx }

func acceptedRequest(ctx context.Context) context.Context {
	ctx = WithRequest(ctx)
	AcceptWrite(ctx)
	return ctx
}

func newRequestsWatcher(ctx context.Context) context.Context {
	return ForWatcher(WithRequest(ctx))
}

func startedStream(ctx context.Context) context.Context { return ForWatcher(acceptedRequest(ctx)) }

// calls is a number of calls by one tenant. Each occupies a connection for the given time, and then returns result.
type calls struct {
	caller caller
	count  int
	each   time.Duration
	result error
}

// enqueue starts the calls in order.
func (c calls) enqueue(ctx context.Context, t *testing.T, share *Share) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range c.count {
		running.Go(func() {
			_ = share.Do(c.caller(ctx), "acme", func() error {
				time.Sleep(c.each)
				return c.result
			})
		})
		synctest.Wait()
	}
}

// wait returns how long a call waits for a connection.
func wait(ctx context.Context, share *Share, tenant string) (time.Duration, error) {
	started := time.Now()
	err := share.Do(ctx, tenant, func() error { return nil })
	return time.Since(started), err
}

func TestShare_LongWaitLastsWhileTheDatabaseWorks(t *testing.T) {
	const each = 7 * time.Second
	for name, test := range map[string]struct {
		caller caller
		// working and then failing calls are ahead of the caller.
		working, failing int
		want             error
		after            time.Duration
	}{
		"a stream":                           {startedStream, 20, 0, nil, 20 * each},
		"a watcher in Go":                    {ForWatcher, 20, 0, nil, 20 * each},
		"an accepted request":                {acceptedRequest, 20, 0, nil, 20 * each},
		"a stream in a very long queue":      {startedStream, 50, 0, ErrTimeout, 5 * time.Minute},
		"a stream during an outage":          {startedStream, 0, 20, ErrTimeout, 30 * time.Second},
		"a stream that an outage interrupts": {startedStream, 1, 20, ErrTimeout, time.Minute},
		"a new request":                      {WithRequest, 20, 0, ErrTimeout, 30 * time.Second},
		"the watcher of a new request":       {newRequestsWatcher, 20, 0, ErrTimeout, 30 * time.Second},
		"another call":                       {otherCall, 20, 0, ErrTimeout, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				share := New(1)
				calls{acceptedRequest, test.working, each, nil}.enqueue(t.Context(), t, share)
				calls{acceptedRequest, test.failing, each, errors.New("the database is down")}.enqueue(t.Context(), t, share)
				took, err := wait(test.caller(t.Context()), share, "acme")
				if !errors.Is(err, test.want) || took != test.after {
					t.Errorf("got %v after %v, want %v after %v", err, took, test.want, test.after)
				}
			})
		})
	}
}

func TestShare_WatchersDoNotStarveTheirTenantsOtherCalls(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		share := New(1)
		calls{ForWatcher, 200, time.Second, nil}.enqueue(t.Context(), t, share)
		const want = (1 + maxQueuedWatchers) * time.Second
		if took, err := wait(t.Context(), share, "acme"); err != nil || took != want {
			t.Errorf("a call behind 200 watchers got %v after %v, want a connection after %v", err, took, want)
		}
	})
}

func TestShare_LaterQueryOfAReadSkipsTheWaitingWatchers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		share := New(1)
		read := ForWatcher(t.Context())
		if _, err := wait(read, share, "acme"); err != nil {
			t.Fatal(err)
		}
		calls{ForWatcher, 200, time.Second, nil}.enqueue(t.Context(), t, share)
		const want = (1 + maxQueuedWatchers) * time.Second
		if took, err := wait(read, share, "acme"); err != nil || took != want {
			t.Errorf("the second query got %v after %v, want a connection after %v", err, took, want)
		}
	})
}

func TestShare_WatchersDoNotDelayAnotherTenantsWatcher(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		share := New(4)
		calls{ForWatcher, 200, time.Second, nil}.enqueue(t.Context(), t, share)
		if took, err := wait(ForWatcher(t.Context()), share, "quiet"); err != nil || took != 0 {
			t.Errorf("got %v after %v, want a connection immediately", err, took)
		}
	})
}

func TestShare_UrgentCallsDoNotOvertakeAnotherTenant(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		share := New(1)
		calls{Urgent, 20, time.Second, nil}.enqueue(t.Context(), t, share)
		if took, err := wait(t.Context(), share, "quiet"); err != nil || took != time.Second {
			t.Errorf("got %v after %v, want the next turn, after 1s", err, took)
		}
	})
}

func TestShare_CancelledWatchersFreeTheirSlots(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		share := New(1)
		calls{ForWatcher, 1, 20 * time.Second, nil}.enqueue(t.Context(), t, share)
		ctx, cancel := context.WithCancel(t.Context())
		calls{startedStream, 50, time.Second, nil}.enqueue(ctx, t, share)
		time.AfterFunc(5*time.Second, cancel)
		if took, err := wait(startedStream(ctx), share, "acme"); !errors.Is(err, context.Canceled) || took != 5*time.Second {
			t.Errorf("got %v after %v, want a cancellation after 5s", err, took)
		}
		if took, err := wait(ForWatcher(t.Context()), share, "acme"); err != nil || took != 15*time.Second {
			t.Errorf("the next watcher got %v after %v, want a connection after 15s", err, took)
		}
	})
}

func TestShare_ReadinessCheckGetsNextConnection(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		const each = 250 * time.Millisecond
		share := New(4)
		var running sync.WaitGroup
		defer running.Wait()
		for tenant := range 200 {
			running.Go(func() {
				_ = share.Do(t.Context(), strconv.Itoa(tenant), func() error {
					time.Sleep(each)
					return nil
				})
			})
		}
		synctest.Wait()
		if took, err := wait(ForReadiness(t.Context()), share, ""); err != nil || took > each {
			t.Errorf("after %s, got %v", took, err)
		}
	})
}
