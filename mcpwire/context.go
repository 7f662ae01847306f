package mcpwire

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// cancellable is a context together with its cancel function.
type cancellable struct {
	context.Context
	End context.CancelCauseFunc
}

func newCancellable(parent context.Context) cancellable {
	ctx, cancel := context.WithCancelCause(parent)
	return cancellable{ctx, cancel}
}

func cancellableFor(parent context.Context, timeout time.Duration) cancellable {
	timed, stop := context.WithTimeout(parent, timeout)
	ctx, cancel := context.WithCancelCause(timed)
	return cancellable{ctx, func(cause error) { cancel(cause); stop() }}
}

// Cancel cancels the context without a cause.
func (c cancellable) Cancel() { c.End(nil) }

// exchangeContext is the context of one HTTP exchange. It is a child of the wire's context, but exposes the
// caller's values and deadline. It is also cancelled when the caller's context ends or its own timer fires.
type exchangeContext struct {
	context.Context
	cancel context.CancelCauseFunc
	caller context.Context
	// Detach stops the caller from cancelling the context.
	Detach func() bool

	mu    sync.Mutex
	timer *time.Timer
	// timeout is the cause with which timer cancels the context.
	timeout error
	// waits measures the time spent waiting for the memory budget, and extended is how much of that time has
	// been added to the caller's deadline.
	waits    waitClock
	extended time.Duration
}

func newExchangeContext(caller, wire context.Context, waits waitClock) *exchangeContext {
	c := &exchangeContext{caller: caller, waits: waits}
	c.Context, c.cancel = context.WithCancelCause(wire)
	if caller.Err() != nil {
		c.cancel(context.Cause(caller)) // AfterFunc would be too late to keep the request from being sent
	}
	c.Detach = context.AfterFunc(caller, c.onCallerDone)
	return c
}

// minExtension is the smallest extension of a deadline, so that onCallerDone does not run too often while an
// exchange waits for the memory budget.
const minExtension = 100 * time.Millisecond

// onCallerDone cancels the context because the caller's context has ended. If the caller's deadline expired,
// it first extends the deadline by the time spent waiting for the memory budget, so that a result that has
// already arrived is not lost.
func (c *exchangeContext) onCallerDone() {
	owed := c.waits.elapsed() - c.extended
	if owed <= 0 || c.Err() != nil || !errors.Is(c.caller.Err(), context.DeadlineExceeded) {
		c.cancel(context.Cause(c.caller))
		return
	}
	if report := toolcall.ReporterOf(c.caller); report != nil && c.extended == 0 {
		report(&messages.CallProgress{ResultWaits: true})
	}
	owed = max(owed, minExtension)
	c.extended += owed
	time.AfterFunc(owed, c.onCallerDone)
}

// Deadline implements [context.Context].
func (c *exchangeContext) Deadline() (time.Time, bool) { return c.caller.Deadline() }

// Value implements [context.Context].
func (c *exchangeContext) Value(key any) any {
	if value := c.Context.Value(key); value != nil {
		return value
	}
	return c.caller.Value(key)
}

// End cancels the context and releases its resources.
func (c *exchangeContext) End(cause error) {
	c.cancel(cause)
	c.Detach()
	c.StopTimer()
}

// Cancel is End without a cause.
func (c *exchangeContext) Cancel() { c.End(nil) }

// EndAfter starts or resets the timer.
func (c *exchangeContext) EndAfter(wait time.Duration, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeout = cause
	switch {
	case c.Err() != nil:
	case c.timer == nil:
		c.timer = time.AfterFunc(wait, c.expire)
	default:
		c.timer.Reset(wait)
	}
}

// StopTimer undoes EndAfter.
func (c *exchangeContext) StopTimer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
	}
}

func (c *exchangeContext) expire() {
	c.mu.Lock()
	cause := c.timeout
	c.mu.Unlock()
	c.End(cause)
}
