package endpoint

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/llm/provider"
)

// Call holds one model request for [Endpoint.Send]: its body, the callbacks that receive the response, and its retry
// limits.
type Call struct {
	Body []byte
	// Open, if set, supplies the request body instead of Body. It is called again for each attempt, and must return a
	// reader of the same Length bytes every time.
	Open   func() io.Reader
	Length int64
	// Header is added to the endpoint's headers. If both have a field, the values are joined with a comma.
	Header http.Header
	// Begin is called at the start of each attempt, and returns a new decoder for that attempt's response. When Send
	// succeeds, the decoder from the last call holds the response.
	Begin func() Answer
	// OnText receives text as it arrives. It may be nil.
	OnText func(text string)
	// OnReset is called before a retry if OnText has already received text, which the caller must then discard. If it
	// is nil, a request is not retried once text has been delivered.
	OnReset func()
	// Attempts and ServerErrors let a caller that has a fallback give up before [Options.Attempts] is reached. Attempts
	// is the maximum number of attempts while the endpoint is unavailable. If ServerErrors is set, responses with
	// status 500 are counted separately, and ServerErrors is their maximum. 0 sets no extra limit.
	Attempts, ServerErrors int
	// Reporter and Observer are those of the request's [provider.Extras]. Each may be nil.
	Reporter *provider.Reporter
	Observer provider.Observer

	delivered bool
}

func (c *Call) deliver(text string) {
	if c.OnText != nil && text != "" {
		c.delivered = true
		c.OnText(text)
	}
}

// Reset tells the caller, through OnReset, to discard any text that it has received, and reports whether the request
// may be retried. It returns false if text has been delivered and there is no OnReset, because a retry would then
// duplicate the text.
func (c *Call) Reset() bool {
	if c.delivered && c.OnReset != nil {
		c.delivered = false
		c.OnReset()
	}
	return !c.delivered
}

// isServerError reports whether the attempt failed with status 500, and the endpoint neither requested a retry delay
// nor mentioned overload. The cause of such an error may be the request itself. f may be nil.
func (f *Fault) isServerError() bool {
	if f == nil || f.After > 0 {
		return false
	}
	rejection, ok := errors.AsType[*provider.Rejection](f.Cause)
	return ok && rejection.IsServerError()
}

// Send sends a call, and retries transient errors with backoff. Its errors are those of model.Port.Generate: a
// [failure.ModelError] if the endpoint fails, or a cancellation or deadline failure if ctx is done.
func (e *Endpoint) Send(ctx context.Context, call *Call) error {
	reporter := call.Reporter
	if e.options.Queue != nil && !*e.options.Queue {
		reporter.UpdateQueued(func(queued *provider.Queued) { *queued = provider.Queued{Disabled: true} })
	}
	queued := reporter.Queued()
	serverErrors := 0
	for attempt := 1; ; attempt++ {
		fault := e.attempt(ctx, call)
		made := attempt
		allowed := call.Attempts
		if call.ServerErrors > 0 && fault.isServerError() {
			serverErrors++
			made = serverErrors
			allowed = call.ServerErrors
		}
		switch {
		case fault == nil:
			return nil
		case ctx.Err() != nil:
			return contextError(ctx)
		case call.delivered && call.OnReset == nil:
			return fault.Failure(e.host, " after part of its response was delivered")
		case queued.CallerRetries && provider.IsRateLimit(fault.Cause):
			return e.returnToQueue(reporter, fault, queued.Retry.Attempts+attempt)
		case !fault.Passing, fault.After > maxRetryAfter, attempt >= e.options.Attempts,
			fault.outage() && allowed > 0 && made >= allowed:
			return fault.Failure(e.host, attemptsSuffix(attempt))
		}
		call.Reset()
		pause := retryDelay(attempt, e.options.Backoff, fault.After)
		e.options.Logger.Warn("retrying model request", zap.String("endpoint", e.host),
			zap.Int("attempt", attempt), zap.Duration("pause", pause), zap.String("because", fault.Predicate))
		if backoff.Sleep(ctx, pause) != nil {
			return contextError(ctx)
		}
	}
}

// returnToQueue returns the error of a rate limit to a caller that retries through its queue. It tells the caller when
// to retry, unless the attempts are used up or the endpoint has requested too long a delay.
func (e *Endpoint) returnToQueue(reporter *provider.Reporter, fault *Fault, attempts int) error {
	retry := provider.Retry{Attempts: attempts}
	if retry.Attempts < e.options.Attempts && fault.After <= maxRetryAfter {
		retry.At = time.Now().Add(retryDelay(retry.Attempts, e.options.Backoff, fault.After))
	}
	reporter.UpdateQueued(func(queued *provider.Queued) { queued.Retry = retry })
	return fault.Failure(e.host, attemptsSuffix(retry.Attempts))
}
