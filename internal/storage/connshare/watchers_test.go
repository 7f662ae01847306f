package connshare

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/internal/base/outage"
)

func otherCall(ctx context.Context) context.Context { return ctx }

func newRequestsWatcher(ctx context.Context) context.Context {
	return ForWatcher(outage.WithRequest(ctx))
}

func startedStream(ctx context.Context) context.Context {
	ctx = newRequestsWatcher(ctx)
	outage.Accept(ctx)
	return ctx
}

// enqueue starts calls in order. Each occupies a connection for the given time, and then returns result.
func enqueue(ctx context.Context, t *testing.T, share *Share, tenant string, calls int, each time.Duration, result error) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range calls {
		running.Go(func() {
			_ = share.Do(ctx, tenant, func() error {
				time.Sleep(each)
				return result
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

func TestShare_WatcherWaitsWhileTheDatabaseWorks(t *testing.T) {
	const each = 7 * time.Second
	for name, test := range map[string]struct {
		caller func(context.Context) context.Context
		// working and then failing watchers are ahead of the caller.
		working, failing int
		want             error
		after            time.Duration
	}{
		"a stream":                           {startedStream, 20, 0, nil, 20 * each},
		"a watcher in Go":                    {ForWatcher, 20, 0, nil, 20 * each},
		"a stream in a very long queue":      {startedStream, 50, 0, errTimeout, 5 * time.Minute},
		"a stream during an outage":          {startedStream, 0, 20, errTimeout, 30 * time.Second},
		"a stream that an outage interrupts": {startedStream, 1, 20, errTimeout, time.Minute},
		"a request that can be repeated":     {newRequestsWatcher, 20, 0, errTimeout, 30 * time.Second},
		"another call":                       {otherCall, 20, 0, errTimeout, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				share := New(1)
				enqueue(ForWatcher(t.Context()), t, share, "acme", test.working, each, nil)
				enqueue(ForWatcher(t.Context()), t, share, "acme", test.failing, each, errors.New("the database is down"))
				took, err := wait(test.caller(t.Context()), share, "acme")
				if !errors.Is(err, test.want) || took != test.after {
					t.Errorf("got %v after %v, want %v after %v", err, took, test.want, test.after)
				}
			})
		})
	}
}

func TestShare_WatchersDoNotStarveTheirTenantsOtherCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share := New(1)
		enqueue(ForWatcher(t.Context()), t, share, "acme", 200, time.Second, nil)
		const want = (1 + maxQueuedWatchers) * time.Second
		if took, err := wait(t.Context(), share, "acme"); err != nil || took != want {
			t.Errorf("a call behind 200 watchers got %v after %v, want a connection after %v", err, took, want)
		}
	})
}

func TestShare_WatchersDoNotDelayAnotherTenantsWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share := New(4)
		enqueue(ForWatcher(t.Context()), t, share, "noisy", 200, time.Second, nil)
		if took, err := wait(ForWatcher(t.Context()), share, "quiet"); err != nil || took != 0 {
			t.Errorf("got %v after %v, want a connection immediately", err, took)
		}
	})
}

func TestShare_CancelledWatchersFreeTheirPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share := New(1)
		enqueue(ForWatcher(t.Context()), t, share, "acme", 1, 20*time.Second, nil)
		ctx, cancel := context.WithCancel(startedStream(t.Context()))
		enqueue(ctx, t, share, "acme", 50, time.Second, nil)
		time.AfterFunc(5*time.Second, cancel)
		if took, err := wait(ctx, share, "acme"); !errors.Is(err, context.Canceled) || took != 5*time.Second {
			t.Errorf("got %v after %v, want a cancellation after 5s", err, took)
		}
		if took, err := wait(ForWatcher(t.Context()), share, "acme"); err != nil || took != 15*time.Second {
			t.Errorf("the next watcher got %v after %v, want a connection after 15s", err, took)
		}
	})
}
