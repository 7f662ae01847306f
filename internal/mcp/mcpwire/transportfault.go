package mcpwire

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/bounded"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/sockerr"
	"github.com/psych-systems/psych-go/messages"
)

// Causes with which this package cancels an exchange.
var (
	errClosed         = errors.New("the session was closed")
	errRequestTimeout = errors.New("the request timed out")
)

// idleError means that a response stopped delivering data.
type idleError struct{ after time.Duration }

func (e *idleError) Error() string { return fmt.Sprintf("no data received for %s", e.after) }

// transportFault converts an error from the HTTP client, or from reading a response body, to a fault. sent is whether
// the request may have been executed. Unless err is a failure.Failure, the fault's message omits its text, which may
// contain a URL with secrets in its query.
func (o *Options) transportFault(ctx context.Context, err error, sent bool) *Fault {
	if inner, ok := errors.AsType[*url.Error](err); ok {
		err = inner.Err
	}
	if large, ok := errors.AsType[*bounded.TooLargeError](err); ok {
		return o.tooLarge(large.Limit, err)
	}
	if large, ok := errors.AsType[*failure.McpResponseTooLarge](err); ok {
		return o.tooLarge(o.responseLimit(), large)
	}
	if known, ok := errors.AsType[failure.Failure](err); ok {
		return &Fault{Class: ClassUnsent, failure: failure.New(known.Kind(), known.Error(), err), sent: sent}
	}
	if ctx.Err() != nil {
		return o.contextFault(context.Cause(ctx), sent)
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return o.timeout(sent, sockerr.Reason(err), err)
	}
	if sent {
		return o.broken(err)
	}
	fault := o.fault(ClassUnsent, failure.KindMcpServerUnreachable, "could not be reached: "+sockerr.Reason(err), false, err)
	fault.hint.Interrupted = sockerr.IsInterrupted(err)
	return fault
}

func (o *Options) contextFault(cause error, sent bool) *Fault {
	idle, isIdle := errors.AsType[*idleError](cause)
	switch {
	case isIdle:
		return o.timeout(sent, fmt.Sprintf("the connection timed out, no data received for %s", idle.after), cause)
	case errors.Is(cause, errRequestTimeout):
		return o.timeout(sent, "the connection timed out", cause)
	case errors.Is(cause, membudget.ErrStalled):
		return o.timeout(sent, "its response stalled while other work waited for the memory that it held", cause)
	case errors.Is(cause, context.DeadlineExceeded):
		return o.fault(ClassTimeout, failure.KindDeadlineExceeded, "did not respond before the deadline", sent, cause).
			withAdvice("; the limit is its timeout in the Spec, timeouts.call or the Run's deadline")
	case errors.Is(cause, errReplaced):
		return o.fault(ClassBroken, failure.KindMcpServerUnreachable, "lost the session of its notification stream", sent, cause)
	case errors.Is(cause, errClosed):
		return o.fault(ClassCancelled, failure.KindCancelled, "had not responded when the connection was closed", sent, cause)
	default:
		return o.fault(ClassCancelled, failure.KindCancelled, "had not responded when the request was cancelled", sent, cause)
	}
}

func (o *Options) timeout(sent bool, reason string, cause error) *Fault {
	return o.fault(ClassTimeout, failure.KindMcpServerUnreachable, "could not be reached: "+reason, sent, cause)
}

func (o *Options) tooLarge(limit int64, cause error) *Fault {
	fault := o.fault(ClassTooLarge, failure.KindMcpResponseTooLarge,
		fmt.Sprintf("responded with more than the %d bytes allowed", limit), true, cause)
	fault.Limit = limit
	return fault
}

// credentialFault returns the fault for a request that was not sent because its credential could not be obtained or
// used. cause is typically the error of Options.Authorize.
func (o *Options) credentialFault(cause error) *Fault {
	if known, ok := errors.AsType[failure.Failure](cause); ok {
		return &Fault{Class: ClassUnsent, failure: failure.New(known.Kind(), known.Error(), cause)}
	}
	if spent, ok := errors.AsType[*messages.TokenSpentError](cause); ok {
		return o.fault(ClassUnsent, failure.KindAuthorizationRequired, "was not called: "+spent.Error(), false, spent)
	}
	return o.fault(ClassUnsent, failure.KindInternal, "was not called: its credential could not be resolved", false, cause)
}
