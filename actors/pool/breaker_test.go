package pool_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/messages"
)

var errCut = lostResponse{errors.New("the server broke off its response")}

// outage is a connection to a server whose tools always fail if their name starts with "broken". A tool is read-only if its
// name ends with "read", and takes a second if it contains "slow".
type outage struct {
	*harness
	t            *testing.T
	target       *messages.Target
	sent, listed atomic.Int64
	made         atomic.Int64
}

// withOutage connects, and then makes the server's listings behave like list.
func withOutage(t *testing.T, list func(ctx context.Context, of *session) error, test func(t *testing.T, o *outage)) {
	t.Helper()
	withPool(t, nil, func(t *testing.T, h *harness) {
		o := &outage{harness: h, t: t, target: target(t, "acme")}
		ask[*messages.Catalogue](t, h, &messages.GetCatalogue{RequestId: "c", Target: o.target})
		time.Sleep(6 * time.Minute) // the catalog has finished its own listings
		h.server.set(func() {
			h.server.list = func(ctx context.Context, of *session) error {
				o.listed.Add(1)
				return list(ctx, of)
			}
			h.server.call = func(_ context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
				o.sent.Add(1)
				if strings.Contains(call.GetTool(), "slow") {
					time.Sleep(time.Second)
				}
				if strings.HasPrefix(call.GetTool(), "broken") {
					return nil, errCut
				}
				return &messages.ToolResult{}, nil
			}
		})
		test(t, o)
	})
}

// call calls a tool several times in sequence, and returns the last call's response and duration.
func (o *outage) call(tool string, times int) (done *messages.CallDone, took time.Duration) {
	for range times {
		started := time.Now()
		done = ask[*messages.CallDone](o.t, o.harness, &messages.CallTool{
			CallId:   fmt.Sprint(o.made.Add(1)),
			Target:   o.target,
			Tool:     tool,
			ReadOnly: strings.HasSuffix(tool, "read"),
		})
		took = time.Since(started)
	}
	return done, took
}

func (o *outage) wantSent(tool string, within time.Duration) {
	o.t.Helper()
	if done, took := o.call(tool, 1); !done.GetSent() || took > within {
		o.t.Errorf("after %s, got %v", took, done)
	}
}

func (o *outage) wantRefused(tool string, within time.Duration) {
	o.t.Helper()
	done, took := o.call(tool, 1)
	if done.GetSent() || done.GetFailure().GetKind() != string(failure.KindMcpServerUnreachable) || took > within {
		o.t.Errorf("after %s, got %v", took, done)
	}
}

func TestBreaker_DeadServerGetsFiveCallsAndRecovers(t *testing.T) {
	for name, list := range map[string]func(context.Context, *session) error{
		"listings fail": func(context.Context, *session) error { return errCut },
		"listings hang": func(ctx context.Context, _ *session) error { return backoff.Sleep(ctx, time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			withOutage(t, list, func(t *testing.T, o *outage) {
				o.call("broken", 5)
				o.wantRefused("broken", 2*time.Second)
				o.wantRefused("broken", 0)
				time.Sleep(time.Minute)
				if o.listed.Load() != 3 {
					t.Errorf("without a request, the server got %d listings", o.listed.Load())
				}
				for range 60 {
					o.wantRefused("broken", 2*time.Second)
					time.Sleep(time.Second)
				}
				if o.sent.Load() != 5 {
					t.Errorf("%d calls were sent", o.sent.Load())
				}
				o.server.set(func() { o.server.list = nil })
				time.Sleep(5 * time.Second)
				o.wantSent("broken", 0)
			})
		})
	}
}

// A server that lists its tools is not down, however many calls fail.
func TestBreaker_StaysClosedIfAnyProbeHasResponse(t *testing.T) {
	var listings atomic.Int64
	everyThird := func(context.Context, *session) error {
		if listings.Add(1)%3 != 0 {
			return errCut
		}
		return nil
	}
	withOutage(t, everyThird, func(t *testing.T, o *outage) {
		o.call("broken read", 40)
		o.wantSent("broken read", time.Second)
		if o.sent.Load() != 41 || o.listed.Load() != 3*40/5 {
			t.Errorf("the server got %d calls and %d listings", o.sent.Load(), o.listed.Load())
		}
		o.server.set(func() {
			if o.server.previousEtag != "acme" {
				t.Errorf("a probe had the ETag %q, and not the catalog's", o.server.previousEtag)
			}
		})
	})
}

func TestBreaker_ClosesAfterSlowListing(t *testing.T) {
	slow := func(ctx context.Context, _ *session) error { return backoff.Sleep(ctx, 3*time.Second) }
	withOutage(t, slow, func(_ *testing.T, o *outage) {
		o.call("broken", 5)
		o.wantRefused("broken", 2*time.Second)
		time.Sleep(time.Second + time.Millisecond)
		o.wantSent("broken", 0)
	})
}

func TestBreaker_LateProbeFinishesNextCheck(t *testing.T) {
	slow := func(ctx context.Context, _ *session) error { return backoff.Sleep(ctx, 8*time.Second) }
	withOutage(t, slow, func(_ *testing.T, o *outage) {
		o.call("broken", 5)
		time.Sleep(7500 * time.Millisecond) // the first check has failed, and the next call starts another
		o.wantSent("broken", 500*time.Millisecond)
	})
}

func TestBreaker_RejectsListingJustAfterFailure(t *testing.T) {
	withOutage(t, func(context.Context, *session) error { return errCut }, func(t *testing.T, o *outage) {
		o.call("broken", 5)
		o.wantRefused("broken", time.Second)
		ask[*messages.Catalogue](t, o.harness, &messages.GetCatalogue{RequestId: "fresh", Target: o.target, Fresh: true})
		if o.listed.Load() != 3 {
			t.Errorf("the server got %d listings, want only the probes", o.listed.Load())
		}
	})
}

// A probe that fails in this process shows nothing about the server, so calls continue until the next failure.
func TestBreaker_LocalFailureOfProbeDoesNotOpen(t *testing.T) {
	local := func(context.Context, *session) error {
		return failure.New(failure.KindMcpServerUnreachable, "the token store is down", messages.ErrOwnFault)
	}
	withOutage(t, local, func(_ *testing.T, o *outage) {
		o.call("broken", 5)
		time.Sleep(time.Second)
		o.server.set(func() {
			o.server.list = nil
			o.server.listErr = errCut
		})
		o.wantSent("broken", 0)
		o.wantRefused("broken", 2*time.Second)
	})
}

// One Run's session may lead to a replica that is down.
func TestBreaker_BrokenPrivateSessionDoesNotOpen(t *testing.T) {
	failsInPrivate := func(_ context.Context, of *session) error {
		of.server.mu.Lock()
		defer of.server.mu.Unlock()
		if of != of.server.sessions[0] {
			return errCut
		}
		return nil
	}
	withOutage(t, failsInPrivate, func(t *testing.T, o *outage) {
		o.target = target(t, "acme")
		o.target.Session = "run"
		o.call("broken read", 100)
		o.target = target(t, "acme")
		o.wantSent("broken read", time.Second)
		if o.sent.Load() != 101 {
			t.Errorf("%d calls were sent", o.sent.Load())
		}
	})
}

// A tool that ends its server's process fails all calls in flight. The next process is checked, not the one that exited.
func TestBreaker_ChecksNewSessionAfterLoss(t *testing.T) {
	failsIfLost := func(_ context.Context, of *session) error {
		if of.lost.Err() != nil {
			return errCut
		}
		return nil
	}
	withOutage(t, failsIfLost, func(_ *testing.T, o *outage) {
		o.call("broken", 4)
		o.server.set(func() {
			o.server.call = func(context.Context, *messages.CallTool) (*messages.ToolResult, error) {
				// The connection watches the session's earlier context, so the check starts before it is notified.
				exited, exit := context.WithCancel(context.Background())
				exit()
				o.server.set(func() { o.server.sessions[0].lost = exited })
				return nil, errCut
			}
		})
		o.call("crash", 1)
		time.Sleep(3 * time.Second)
		o.wantSent("broken", 0)
	})
}
