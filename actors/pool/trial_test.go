package pool_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/messages"
)

func listingWorks(context.Context, *session) error { return nil }

func listingFails(context.Context, *session) error { return errCut }

func listingHangs(ctx context.Context, _ *session) error { return backoff.Sleep(ctx, time.Hour) }

// wantTogether calls a tool several times concurrently, and checks how many of the calls are sent.
func (o *outage) wantTogether(tool string, calls int, want int64) {
	o.t.Helper()
	before := o.sent.Load()
	var group sync.WaitGroup
	for range calls {
		group.Go(func() { o.call(tool, 1) })
	}
	group.Wait()
	if got := o.sent.Load() - before; got != want {
		o.t.Errorf("%d of %d calls of %q were sent, want %d", got, calls, tool, want)
	}
}

// The healthy calls arrive during the check, just before its end, while the breaker is open, and when it is half-open.
func TestTrial_HealthyToolWorksWithoutListings(t *testing.T) {
	for _, list := range []func(context.Context, *session) error{listingFails, listingHangs} {
		withOutage(t, list, func(t *testing.T, o *outage) {
			for _, delay := range []time.Duration{0, 700 * time.Millisecond, 1900 * time.Millisecond, 3 * time.Second, 10 * time.Second} {
				o.call("broken read", 5)
				time.Sleep(delay)
				started := time.Now()
				o.wantTogether("slow", 10, 10)
				if took := time.Since(started); took != 2*time.Second {
					t.Errorf("after %v, the trial and then the other calls took %v", delay, took)
				}
			}
		})
	}
}

func TestTrial_DeadServerGetsTwoWritesAndThenOnlyReads(t *testing.T) {
	withOutage(t, listingFails, func(_ *testing.T, o *outage) {
		o.call("broken", 5)
		for i := range 2 {
			o.wantTogether(fmt.Sprint("broken slow ", i), 10, 1)
			o.wantRefused("read", 0)
			time.Sleep(5 * time.Second)
		}
		o.wantRefused("write", time.Second)
		o.wantSent("read", 0)
		o.wantSent("write", 0)
	})
}

func TestTrial_ThatHangsDelaysOthersForTwoSeconds(t *testing.T) {
	withOutage(t, listingFails, func(_ *testing.T, o *outage) {
		o.call("broken", 5)
		release := make(chan struct{})
		o.server.set(func() {
			o.server.call = func(context.Context, *messages.CallTool) (*messages.ToolResult, error) {
				<-release
				return &messages.ToolResult{}, nil
			}
		})
		var trial sync.WaitGroup
		trial.Go(func() { o.call("write", 1) })
		time.Sleep(time.Millisecond)
		o.wantRefused("read", 2*time.Second)
		close(release)
		trial.Wait()
		o.wantSent("read", 0)
	})
}

func TestFailingTool_GetsOneWriteEveryFiveSeconds(t *testing.T) {
	withOutage(t, listingWorks, func(_ *testing.T, o *outage) {
		for range 10 { // calls in flight together count once
			o.wantTogether("broken slow", 20, 20)
		}
		for range 10 {
			o.wantRefused("broken slow", 0)
			o.wantSent("write", 0)
			time.Sleep(4 * time.Second)
			o.wantTogether("broken slow", 20, 1)
		}

		// The tool may have recovered during a pause, but one more failure restricts it again.
		time.Sleep(20 * time.Second)
		o.wantTogether("broken slow", 20, 20)
		o.wantRefused("broken slow", 0)

		o.server.set(func() {
			o.server.call = func(context.Context, *messages.CallTool) (*messages.ToolResult, error) {
				return &messages.ToolResult{}, nil
			}
		})
		time.Sleep(4 * time.Second)
		for range 3 {
			o.wantSent("broken slow", 0)
		}
	})
}

func TestFailingTool_DoesNotPassAnOpenBreaker(t *testing.T) {
	withOutage(t, listingWorks, func(_ *testing.T, o *outage) {
		o.call("broken", 9)
		o.server.set(func() { o.server.list = listingFails })
		o.wantSent("broken", 0)
		for range 10 {
			time.Sleep(5 * time.Second)
			o.wantRefused("broken", time.Second)
		}
	})
}
