package modelcall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/llm/ratelimit"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// maxRateLimitWait is how long a request waits for a rate limit before the step tries the fallbacks, and a durable Run
// records its wait.
const maxRateLimitWait = 3 * time.Second

// maxRepairWait is the longest Retry-After for which a step waits to repair a rejected request. A model client has the same limit.
const maxRepairWait = time.Minute

// Queue connects a step to the queues in front of the providers' rate limits. It is the first [model.Port] that a request
// passes, before those that reserve memory and budget, so that a waiting request holds neither.
//
// The first request to a model leaves the queue after [maxRateLimitWait], if the step has another way to continue. Later
// ones stay, such as those for the chunks of a summary, because leaving would waste the earlier responses.
type Queue struct {
	// Client may be nil. Each request is then sent immediately, and the model client retries a rate limit.
	Client *ratelimit.Client
	// Permit, if not nil, is the result of waiting for the [Outage.Queued] of the previous step.
	Permit *ratelimit.Permit
	// Release, if not nil, ends the budget reservation of the step's latest request. It is called before a wait.
	Release func(context.Context)

	port model.Port
	// runWaits reports whether the Run records an [Outage] and retries the step later.
	runWaits bool
	// models has an element for each of the Spec's models, and current points to the one that is being tried.
	models  []queuedModel
	current *queuedModel
}

// queuedModel is the state of a step's requests to one model.
type queuedModel struct {
	// retry is what the model client has reported about the latest attempt.
	retry       provider.Retry
	hasFallback bool
	// stays reports that requests wait for as long as it takes.
	stays bool
	// left reports that a request has stopped waiting, although it could have been sent later. If it was in the queue by
	// then, request describes it, and isFull reports whether it had to leave for lack of capacity.
	left    bool
	request *ratelimit.Request
	isFull  bool
	// repairAt is set if a rate limit has interrupted the model client's repair of a rejected request, in a Run that would
	// retry the step. It is the earliest time for another attempt.
	repairAt time.Time
}

// useQueue makes the step's requests pass through the Caller's queue.
func (a *attempt) useQueue(candidates []spec.Fallback) {
	a.Queue.port = a.Port
	a.Queue.runWaits = a.step.Attempts == 1 && !a.step.wrapsUp()
	a.Queue.models = make([]queuedModel, len(candidates))
	for i := range candidates {
		a.Queue.models[i].hasFallback = i < len(candidates)-1
		a.Queue.models[i].stays = len(candidates) == 1 && !a.Queue.runWaits
	}
	if a.Queue.Client != nil {
		a.Port = &a.Queue
	}
}

// Generate implements [model.Port].
func (q *Queue) Generate(ctx context.Context, request model.Request, onText func(string)) (response model.Response, err error) {
	leaveAt := time.Now().Add(maxRateLimitWait)
	var extra model.Usage
	for {
		permit, waitErr := q.await(ctx, &request, leaveAt)
		if waitErr != nil {
			return model.Response{ExtraUsage: extra}, waitErr
		}
		response, err = q.send(ctx, permit, request, onText)
		extra = extra.Add(response.ExtraUsage)
		if !q.retries(&request, permit, leaveAt) {
			response.ExtraUsage = extra
			return response, err
		}
		if request.OnReset != nil {
			request.OnReset()
		}
	}
}

// await waits until the request may be sent.
func (q *Queue) await(ctx context.Context, request *model.Request, leaveAt time.Time) (ratelimit.Permit, error) {
	m := q.current
	if granted := q.Permit; granted != nil && granted.Endpoint == request.Endpoint && granted.Model == request.Model {
		q.Permit = nil
		return *granted, nil
	}
	options := ratelimit.Options{NotBefore: m.retry.At, MayLeave: q.runWaits && !m.stays, HasFallback: m.hasFallback && !m.stays}
	options.BeforeWait = func() {
		membudget.From(ctx).Reset()
		if q.Release != nil {
			q.Release(ctx)
		}
	}
	switch {
	case m.stays:
	case q.Permit != nil: // the Run has already waited, and a later model is ready
		options.Timeout = time.Nanosecond
	default:
		options.Timeout = max(time.Until(leaveAt), time.Nanosecond)
	}
	queued := ratelimit.Request{
		Endpoint: request.Endpoint,
		Model:    request.Model,
		Bytes:    history.FixedSize(*request) + history.Size(request.Messages...),
	}
	permit, err := q.Client.Await(ctx, options, queued)
	switch {
	case err == nil:
		return permit, nil
	case ctx.Err() != nil:
		return permit, failure.New(failure.KindCancelled, "the request was cancelled while it waited for the model's rate limit", ctx.Err())
	}
	m.left = true
	m.request = new(queued)
	m.isFull = errors.Is(err, ratelimit.ErrFull)
	return permit, rateLimitError(queued, q.Client.LastReason())
}

// rateLimitError returns the error of a request that has left a queue. It has the status with which the endpoint has
// rejected other requests. lastReason is the text of an earlier rejection in the same Scope, or "".
func rateLimitError(request ratelimit.Request, lastReason string) error {
	message := fmt.Sprintf("model %q at the endpoint %s has reached its rate limit", request.Model, cmp.Or(request.Endpoint, "default"))
	earlier := ""
	if lastReason != "" {
		earlier = "; earlier, " + lastReason
	}
	return modeltext.Failure(failure.KindModelError, message, earlier, &model.Unavailable{Err: provider.ParseRejection(http.StatusTooManyRequests, nil)})
}

// send makes one attempt, and reports its result to the queue.
func (q *Queue) send(ctx context.Context, permit ratelimit.Permit, request model.Request, onText func(string)) (model.Response, error) {
	extras := provider.ExtrasOf(&request)
	if extras.Reporter == nil { // a probe needs no other report
		extras.Reporter = &provider.Reporter{}
		provider.SetExtras(&request, extras)
	}
	reporter := extras.Reporter
	before := provider.Queued{CallerRetries: true, Retry: provider.Retry{Attempts: q.current.retry.Attempts}}
	if !permit.IsDirect() {
		before.OnAccept = func() { q.Client.Accepted(permit) }
	}
	reporter.UpdateQueued(func(queued *provider.Queued) { *queued = before })
	response, err := q.port.Generate(ctx, request, onText)
	after := reporter.Queued()
	q.current.retry = after.Retry
	if !after.Disabled {
		q.report(ctx, permit, err)
	}
	if after.WasInvalid && q.runWaits {
		q.current.noteFailedRepair(err)
	}
	return response, err
}

// noteFailedRepair sets m.repairAt if err is a rate limit that ends soon, and otherwise clears it.
func (m *queuedModel) noteFailedRepair(err error) {
	m.repairAt = time.Time{}
	if outage := outageOf(err, ""); outage != nil && outage.RateLimited && outage.RetryAfter <= maxRepairWait {
		m.repairAt = time.Now().Add(outage.RetryAfter)
	}
}

// report passes the result of an attempt to its queue.
func (q *Queue) report(ctx context.Context, permit ratelimit.Permit, err error) {
	m := q.current
	unavailable, isUnavailable := errors.AsType[*model.Unavailable](err)
	var retryAfter time.Duration
	switch {
	case isUnavailable && provider.IsRateLimit(err):
		retryAfter = unavailable.RetryAfter
	case err != nil && !m.retry.At.IsZero():
		// A program's own port may wrap a built-in client, and replace its errors. That client has still left the retry to us.
	default:
		q.Client.Finished(permit)
		m.retry = provider.Retry{}
		m.stays = true
		return
	}
	if isExcused := q.Client.Rejected(ctx, permit, ratelimit.Rejection{RetryAfter: retryAfter, Reason: err.Error()}); isExcused {
		m.retry.Attempts = max(m.retry.Attempts-1, 0)
	}
}

// retries reports whether the latest attempt has met a rate limit, and is to be repeated in this call.
func (q *Queue) retries(request *model.Request, permit ratelimit.Permit, leaveAt time.Time) bool {
	m := q.current
	switch {
	case m.retry.At.IsZero():
		return false
	case m.hasFallback && request.Attempts > 0:
		m.left = m.retry.At.After(leaveAt)
		return !m.left
	case request.Attempts == 1:
		// A durable Run records each failed step, and doubles its delay. A chat beside a batch is often rejected a few times
		// before it enters the queue, and those rejections must not add to that delay.
		return permit.BesideQueue && !m.retry.At.After(leaveAt)
	default:
		return true
	}
}

// awaitLeftModels is called after all models have failed, with their errors. If the Run cannot retry the step, and
// requests have stopped waiting for a rate limit only to try the other models, it sends those requests again in turn, and
// lets each wait. It returns the entry of the first response, or else updates errs.
//
// It does the same for a request whose repair was interrupted by a rate limit. If the Run retried the step, the repair would
// start again, and might never get enough requests in a row to finish.
func (a *attempt) awaitLeftModels(ctx context.Context, candidates []spec.Fallback, errs []error) (journal.Entry, error) {
	for i := range candidates {
		m := &a.Queue.models[i]
		needsRepair := !m.repairAt.IsZero() && provider.IsRateLimit(errs[i])
		hasNoRetry := m.left && !a.Queue.runWaits
		if !needsRepair && !hasNoRetry {
			continue
		}
		m.stays = true
		m.hasFallback = false
		a.selectModel(candidates, i)
		if needsRepair {
			m.request = nil
			m.retry.At = m.repairAt
			a.request.Attempts = 0
		}
		entry, err := a.tryModel(ctx)
		if err == nil || endsStep(ctx, err) {
			return entry, err
		}
		errs[i] = err
	}
	return nil, nil
}

// addQueued completes the outage of a step in which requests have left their queues. Waiting there is better than
// retrying after a delay, so those models take precedence over any that is down. errs has the error of each model.
func (q *Queue) addQueued(outage *Outage, errs []error) {
	for i, m := range slices.Backward(q.models) {
		if m.request == nil {
			if found := outageOf(errs[i], ""); found != nil && (outage.Other == nil || found.RetryAfter < outage.Other.RetryAfter) {
				outage.Other = found
			}
			continue
		}
		outage.Dependency = journal.DependencyModel
		outage.Endpoint = cmp.Or(m.request.Endpoint, "default")
		outage.RateLimited = true
		outage.RetryAfter = maxRateLimitWait
		if !m.isFull {
			outage.Queued = slices.Insert(outage.Queued, 0, *m.request)
		}
	}
}
