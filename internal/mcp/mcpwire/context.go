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

// exchangeContext is the context of one HTTP exchange. An exchange must end when its connection (the [wire]) closes,
// when its caller's context ends, or when its own timer fires, but a standard context has only one parent. So this
// context is a child of the wire's context, watches the caller's context separately, and exposes the caller's values
// and deadline.
type exchangeContext struct {
	context.Context
	cancel context.CancelCauseFunc
	caller context.Context
	// Detach disconnects this context from the caller's, so that it is no longer cancelled when the caller's context
	// ends.
	Detach func() bool

	mu    sync.Mutex
	timer *time.Timer
	// timeout is the cause with which timer cancels the context.
	timeout error
	// waits measures how long reading the response has been paused because the memory budget was exhausted. extended is
	// how much time onCallerDone has already added to the caller's deadline to make up for those pauses.
	waits    waitClock
	extended time.Duration
}

func newExchangeContext(caller, wire context.Context, waits waitClock) *exchangeContext {
	c := &exchangeContext{caller: caller, waits: waits}
	c.Context, c.cancel = context.WithCancelCause(wire)
	if caller.Err() != nil {
		// The caller's context has already ended. AfterFunc would react in another goroutine, by which time the request
		// might have been sent, so cancel here.
		c.cancel(context.Cause(caller))
	}
	c.Detach = context.AfterFunc(caller, c.onCallerDone)
	return c
}

// minExtension is the shortest deadline extension that [exchangeContext.onCallerDone] grants. That method extends the
// deadline repeatedly while a response waits for memory, so without a minimum its timer would fire constantly.
const minExtension = 100 * time.Millisecond

// onCallerDone cancels the context because the caller's context has ended.
//
// There is one exception. When the memory budget is exhausted, this process pauses reading a response that the server
// may already have sent in full. If the caller's deadline expires because of that, the result of a finished tool would
// be lost. So onCallerDone postpones the cancellation by the length of the pauses, and then checks again.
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

// EndAfter cancels the context with the given cause once wait has passed. It replaces any earlier timer.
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

// StopTimer stops the timer that EndAfter has started, if any. It does not revive a context that is already cancelled.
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
