package modelcall

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/llm/ratelimit"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/model"
)

type acceptingPort struct{}

func (acceptingPort) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response{Text: "ok"}, nil
}

// limitedPort acts as a built-in client with six attempts, whose requests all meet a rate limit.
type limitedPort struct{ requests int }

func (p *limitedPort) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	p.requests++
	provider.ExtrasOf(&request).Reporter.UpdateQueued(func(queued *provider.Queued) {
		queued.Retry.Attempts++
		if queued.Retry.Attempts < 6 {
			queued.Retry.At = time.Now().Add(time.Second)
		}
	})
	return model.Response{}, rateLimitError(ratelimit.Request{}, "")
}

// newClients returns a function that creates the clients of one user's Runs, which share their queues.
func newClients() func(id int) *ratelimit.Client {
	queues := &ratelimit.Queues{Policy: func(string, string) (string, error) { return "", nil }, Runs: 100, RunsPerTenant: 100, Logger: zap.NewNop()}
	return func(id int) *ratelimit.Client {
		return queues.NewClient(ratelimit.Run{ID: fmt.Sprint(id), RootStarted: func(context.Context) time.Time { return time.Time{} }})
	}
}

// pauseQueue rejects a Run's requests until their queue pauses.
func pauseQueue(ctx context.Context, c *ratelimit.Client) {
	for {
		permit, err := c.Await(ctx, ratelimit.Options{Timeout: time.Nanosecond}, ratelimit.Request{})
		if err != nil {
			return
		}
		c.Rejected(ctx, permit, ratelimit.Rejection{RetryAfter: time.Minute})
	}
}

// The queue searches for the limit by exceeding it, which must not use up a Run's attempts. A request that is always
// rejected must still fail, both during an outage and while other requests are accepted.
func TestQueue_PacedRejectionsAreFreeUpToALimit(t *testing.T) {
	for _, accepted := range []int{1, 1000} {
		testenv.Bubble(t, func(t *testing.T) {
			newClient := newClients()
			other := newClient(1)
			pauseQueue(t.Context(), other)
			go func() {
				for range accepted {
					permit, err := other.Await(t.Context(), ratelimit.Options{}, ratelimit.Request{})
					if err != nil {
						return
					}
					other.Accepted(permit)
				}
			}()
			synctest.Wait()
			port := &limitedPort{}
			q := &Queue{Client: newClient(0), port: port, current: &queuedModel{stays: true}}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			_, err := q.Generate(ctx, model.Request{}, nil)
			if !provider.IsRateLimit(err) || port.requests <= 6 || port.requests > 20 {
				t.Errorf("beside %d accepted requests, got %v after %d attempts", accepted, err, port.requests)
			}
		})
	}
}

// A summary of several chunks would otherwise start again after each long wait, and pay for its first chunk each time.
func TestQueue_OnlyTheFirstRequestOfAStepLeaves(t *testing.T) {
	for _, isFirst := range []bool{true, false} {
		testenv.Bubble(t, func(t *testing.T) {
			newClient := newClients()
			released := 0
			q := &Queue{
				Client:   newClient(0),
				Release:  func(context.Context) { released++ },
				port:     acceptingPort{},
				runWaits: true,
				current:  &queuedModel{},
			}
			if !isFirst {
				if _, err := q.Generate(t.Context(), model.Request{}, nil); err != nil {
					t.Fatal(err)
				}
			}
			pauseQueue(t.Context(), newClient(1))
			go func() { _, _ = newClient(1).Await(t.Context(), ratelimit.Options{}, ratelimit.Request{}) }()
			synctest.Wait()
			started := time.Now()
			_, err := q.Generate(t.Context(), model.Request{}, nil)
			if provider.IsRateLimit(err) != isFirst || (time.Since(started) > maxRateLimitWait) == isFirst || released != 1 {
				t.Errorf("first: %t; got %v after %v, with %d releases", isFirst, err, time.Since(started), released)
			}
		})
	}
}
