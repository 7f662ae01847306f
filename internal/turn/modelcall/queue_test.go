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

// A summary of several chunks would otherwise start again after each long wait, and pay for its first chunk each time.
func TestQueue_OnlyTheFirstRequestOfAStepLeaves(t *testing.T) {
	for _, isFirst := range []bool{true, false} {
		testenv.Bubble(t, func(t *testing.T) {
			queues := &ratelimit.Queues{Policy: func(string, string) (string, error) { return "", nil }, Runs: 100, RunsPerTenant: 100, Logger: zap.NewNop()}
			newClient := func(id int) *ratelimit.Client {
				return queues.NewClient(ratelimit.Run{ID: fmt.Sprint(id), RootStarted: func(context.Context) time.Time { return time.Time{} }})
			}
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
			for { // until the queue pauses
				permit, err := newClient(1).Await(t.Context(), ratelimit.Options{Timeout: time.Nanosecond}, ratelimit.Request{})
				if err != nil {
					break
				}
				newClient(1).Rejected(t.Context(), permit, ratelimit.Rejection{RetryAfter: time.Minute})
			}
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
