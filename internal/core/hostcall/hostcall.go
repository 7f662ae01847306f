// Package hostcall calls the function of a host tool, which is a tool of the embedding program. It limits the call's
// time, contains a panic, and decides whether a failed call may have taken effect.
package hostcall

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/messages"
)

// returnGrace is how long the Run waits for a host tool's function to return after its context has been cancelled. A
// function that takes longer is abandoned, and further calls of the tool are rejected until it returns. The wait keeps
// that from happening to a function that honours its context.
const returnGrace = 100 * time.Millisecond

// Call is one call of a host tool whose function returns an R.
type Call[R any] struct {
	Function func(context.Context) (R, error)
	// Name is the tool's name.
	Name          string
	RunID, CallID string
	ReadOnly      bool
	// Timeout is the time limit that the tool's definition sets for one call, or 0 for none.
	Timeout time.Duration
	// Latest is the time at which the Run stops waiting for the tool, so that the model can still respond before the
	// Run's deadline. If it is zero, only Timeout applies.
	Latest time.Time

	Stalled *Stalled
	Clock   func() time.Time
	Logger  *zap.Logger
}

// Do calls the tool and waits for it until the timeout. An error of the kind [failure.KindOutcomeUnknown] means
// that the call may have taken effect.
func (c Call[R]) Do(ctx context.Context) (R, error) {
	var none R
	timeout, limited := c.timeLimit()
	if limited {
		// The call waited so long for a worker goroutine that no time is left.
		if timeout <= 0 {
			return none, failure.New(failure.KindDeadlineExceeded,
				fmt.Sprintf("%s was not called, because the run is about to reach its deadline", c.Name), nil)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	returned := make(chan outcome[R], 1)
	go c.invoke(ctx, returned)
	var got outcome[R]
	select {
	case got = <-returned:
	case <-ctx.Done():
		got = c.abandon(ctx, returned)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		got.err = failure.New(failure.KindDeadlineExceeded, fmt.Sprintf("timed out after %s", timeout.Round(time.Millisecond)), ctx.Err())
	}
	if got.err != nil {
		return none, c.classify(got.err)
	}
	return got.result, nil
}

// timeLimit returns how long the call may take if it starts now: the tool's timeout or the time until c.Latest,
// whichever is less. limited is false if neither is set.
func (c Call[R]) timeLimit() (timeout time.Duration, limited bool) {
	if c.Latest.IsZero() {
		return c.Timeout, c.Timeout > 0
	}
	left := c.Latest.Sub(c.Clock())
	if c.Timeout > 0 {
		return min(c.Timeout, left), true
	}
	return left, true
}

// outcome is what a tool's function returned.
type outcome[R any] struct {
	result R
	err    error
}

// invoke calls the host tool's function, and sends the result on returned. It sends exactly one value, even if the
// function panics or calls runtime.Goexit.
func (c Call[R]) invoke(ctx context.Context, returned chan<- outcome[R]) {
	var got outcome[R]
	completed := false
	defer func() {
		if !completed {
			value := recover()
			panics.Log(c.Logger, "a host tool panicked", value,
				zap.String("tool", c.Name), zap.String("run", c.RunID), zap.String("call", c.CallID))
			got.err = panics.Failure(value)
		}
		returned <- got
	}()
	got.result, got.err = c.Function(ctx)
	completed = true
}

// abandon waits up to returnGrace for a function whose context has been cancelled, and returns its result or else
// ctx.Err(). A goroutine cannot be killed, so the tool counts as stalled in this Run until the function returns.
func (c Call[R]) abandon(ctx context.Context, returned <-chan outcome[R]) outcome[R] {
	release := c.Stalled.add(c.RunID, c.Name)
	select {
	case got := <-returned:
		release()
		return got
	case <-time.After(returnGrace):
	}
	c.Logger.Warn("a host tool is still running after its context was cancelled",
		zap.String("tool", c.Name), zap.String("run", c.RunID), zap.String("call", c.CallID))
	go func() {
		<-returned
		release()
	}()
	return outcome[R]{err: ctx.Err()}
}

// classify returns the error that the model reads for a failed call. If a tool that is not read-only was interrupted,
// for example by a timeout, it may still have done its work. classify then returns an error of the kind
// [failure.KindOutcomeUnknown] that tells the model to verify before it retries. An error that already has that kind
// gets the same advice. Other errors are unchanged.
func (c Call[R]) classify(err error) error {
	message := messages.FailureOf(err).GetMessage()
	switch {
	case failure.KindOf(err) == failure.KindOutcomeUnknown:
		// An evaluation replays recorded errors, which already contain the advice.
		if strings.Contains(strings.ToLower(message), "verify before repeating it") {
			return err
		}
	case c.ReadOnly || !wasInterrupted(err):
		return err
	}
	return failure.New(failure.KindOutcomeUnknown, fmt.Sprintf("the call of %q has no known outcome (%s); %s", c.Name, message, modeltext.VerifyFirst), err)
}

// wasInterrupted reports whether err leaves open whether a host tool did its work. That is true of a timeout, a
// cancellation, a panic, a broken connection, and a response that was too large to read.
func wasInterrupted(err error) bool {
	if network, ok := errors.AsType[net.Error](err); ok && network.Timeout() {
		return true
	}
	timedOut := failure.KindOf(err) == failure.KindDeadlineExceeded || errors.Is(err, context.DeadlineExceeded)
	resultLost := errors.Is(err, panics.ErrDidNotReturn) || hasBrokenConnection(err, false)
	tooLarge := failure.KindOf(err) == failure.KindMcpResponseTooLarge
	return timedOut || resultLost || tooLarge || hasInterruptedRPC(err) || errors.Is(err, context.Canceled)
}
