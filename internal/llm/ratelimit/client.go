package ratelimit

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/messages"
)

var (
	// ErrFull reports that a request has left its queue, because its tenant or user has too many there.
	ErrFull = errors.New("too many requests wait for the rate limit")
	// ErrExhausted reports that a request has not waited, because the endpoint keeps requesting delays of over a minute.
	ErrExhausted = errors.New("the rate limit is exhausted")
)

// Run identifies the sender of requests.
type Run struct {
	ID    string
	Scope messages.Scope
	// Root is the ID of the Run at the top of its tree, and RootStarted returns when that started. It is called only if
	// there is a queue, so it may read the store.
	Root        string
	RootStarted func(context.Context) time.Time
}

// Request describes a model request.
type Request struct {
	Endpoint, Model string
	// Bytes is the size of its text, from which its tokens are estimated.
	Bytes int
}

// Rejection describes an endpoint's response to a request that has met a rate limit.
type Rejection struct {
	// RetryAfter is the delay that the endpoint has requested, if any.
	RetryAfter time.Duration
	// Reason is the text of the error. Only Runs of the same Scope get to see it.
	Reason string
}

// Permit allows one attempt at a request. It need not be used or released.
type Permit struct {
	Request
	// queue is nil if the model has none. number is the request's number in the queue's pace, or 0 if it has bypassed that.
	queue  *queue
	number uint64
	// BesideQueue reports that the request bypasses a queue which delays others. Those use up most of the limit, so a
	// rejection says little about this request.
	BesideQueue bool
}

// IsDirect reports whether the request's model has no queue. Only its rejection then needs to be reported.
func (p Permit) IsDirect() bool { return p.queue == nil }

// Client gives one Run access to the queues. It is safe for concurrent use.
type Client struct {
	queues *Queues
	run    Run
	// waiting counts the calls of Await that are blocked.
	waiting atomic.Int32
	// latest is the queue that the Run has last entered, or been rejected at. [Queues.mu] guards it.
	latest *queue
}

// NewClient returns the Client of a Run.
func (qs *Queues) NewClient(run Run) *Client { return &Client{queues: qs, run: run} }

// IsWaiting reports whether the Run waits in [Client.Await]. c may be nil.
func (c *Client) IsWaiting() bool { return c != nil && c.waiting.Load() > 0 }

// Options configures [Client.Await].
type Options struct {
	// NotBefore, unless it is zero, is when the request enters its queue.
	NotBefore time.Time
	// Timeout, unless it is zero, ends the wait with [context.DeadlineExceeded].
	Timeout time.Duration
	// MayLeave allows the error [ErrFull]. Without it, the request stays even in a full queue.
	MayLeave bool
	// HasFallback allows the error [ErrExhausted].
	HasFallback bool
	// BeforeWait, if not nil, is called if the request cannot be sent immediately.
	BeforeWait func()
}

// wait is one call of [Client.Await]. [Queues.mu] guards it until done is closed.
type wait struct {
	run         *Run
	rootStarted time.Time
	since       time.Time
	mayLeave    bool
	hasTimeout  bool
	hasFallback bool
	waiters     []*waiter

	finished bool
	permit   Permit
	err      error
	done     chan struct{}
}

// Await waits until one of the requests may be sent, and returns its permit. Several requests are alternatives, for
// different models. It fails with the context's error, or as options describes.
func (c *Client) Await(ctx context.Context, options Options, requests ...Request) (Permit, error) {
	delay := time.Until(options.NotBefore)
	if delay <= 0 && c.queues.count.Load() == 0 {
		return Permit{Request: requests[0]}, nil
	}
	waiting := ctx
	if options.Timeout != 0 {
		limited, cancel := context.WithTimeout(ctx, options.Timeout)
		defer cancel()
		waiting = limited
	}
	if delay > 0 {
		c.block(options, func() { _ = backoff.Sleep(waiting, delay) })
		if err := waiting.Err(); err != nil {
			return Permit{}, err
		}
	}
	w, direct := c.enter(ctx, options, requests)
	if w == nil {
		return direct, nil
	}
	select {
	case <-w.done:
	default:
		c.block(options, func() { c.awaitTurn(waiting, w) })
	}
	return w.permit, w.err
}

func (c *Client) block(options Options, sleep func()) {
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	if options.BeforeWait != nil {
		options.BeforeWait()
	}
	sleep()
}

func (c *Client) awaitTurn(ctx context.Context, w *wait) {
	select {
	case <-w.done:
	case <-ctx.Done():
		c.queues.mu.Lock()
		defer c.queues.mu.Unlock()
		c.queues.withdraw(w, ctx.Err())
	}
}

// enter adds the requests to their queues, and returns their wait. If one of them need not enter a queue, it returns that
// request's permit instead.
func (c *Client) enter(ctx context.Context, options Options, requests []Request) (*wait, Permit) {
	qs := c.queues
	keys := make([]key, len(requests))
	for i, request := range requests {
		k, found := qs.keyOf(ctx, &c.run, request, true)
		if !found {
			return nil, Permit{Request: request}
		}
		if permit, granted := qs.bypass(k, c.run.Scope, request); granted {
			return nil, permit
		}
		keys[i] = k
	}
	w := &wait{
		run:         &c.run,
		rootStarted: c.run.RootStarted(ctx),
		since:       time.Now(),
		mayLeave:    options.MayLeave,
		hasTimeout:  options.Timeout != 0,
		hasFallback: options.HasFallback,
		done:        make(chan struct{}),
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for i, request := range requests {
		q := qs.find(keys[i])
		if q == nil {
			return nil, Permit{Request: request}
		}
		w.waiters = append(w.waiters, &waiter{wait: w, queue: q, request: request})
	}
	c.latest = w.waiters[0].queue
	qs.enter(w)
	return w, Permit{}
}

// LastReason returns the [Rejection.Reason] with which the model that the Run waits for has last rejected it, or else
// another Run of its Scope. It returns "" if there is none.
func (c *Client) LastReason() string {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	if c.latest == nil {
		return ""
	}
	return c.latest.senders.lastReason(&c.run)
}

// Accepted reports that the endpoint has started a response to the request.
func (c *Client) Accepted(permit Permit) {
	c.update(permit, func(q *queue) {
		q.senders.accept(c.run.Scope, q.pace.wasPaced(permit.number))
		if w := q.nextSpared(c.run.Scope); w != nil {
			c.queues.finish(w.wait, Permit{Request: w.request, queue: q}, nil)
		}
	})
}

// Finished reports that the request has succeeded, or has failed for another reason than a rate limit. That is known later
// than its acceptance, because some endpoints report a rate limit within the response.
func (c *Client) Finished(permit Permit) {
	c.update(permit, func(q *queue) { delete(q.senders.runs, c.run.ID) })
}

func (c *Client) update(permit Permit, change func(*queue)) {
	if permit.IsDirect() {
		return
	}
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	change(permit.queue)
	permit.queue.pace.pass(permit.number)
	c.queues.dispatch(permit.queue)
}

// Rejected reports that a rate limit has rejected the request.
//
// The queue searches for the limit by exceeding it. Rejected returns true if the request may have been rejected only for
// that reason. The attempt should then not count against the Run.
func (c *Client) Rejected(ctx context.Context, permit Permit, rejection Rejection) (isExcused bool) {
	qs := c.queues
	k, found := c.keyOfPermit(ctx, permit)
	if !found {
		return false
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.find(k)
	if q == nil {
		q = qs.create(k)
	}
	if q != permit.queue {
		permit.number = 0
	}
	defer qs.dispatch(q)
	now := time.Now()
	q.pressedAt = now
	c.latest = q
	wasPacing := q.pace.isPacing()
	isExcused = wasPacing && permit.number > 0 && !q.pace.isTest(permit.number)
	if isOwn := q.senders.reject(&c.run, rejection, q.pace.wasPaced(permit.number), now); isOwn {
		q.pace.pass(permit.number)
		return false
	}
	q.pace.reject(permit.number, q.senders.sizeOf(&c.run, permit.Bytes), rejection.RetryAfter, now)
	if q.pace.isPacing() && !wasPacing {
		qs.Logger.Warn("a model has reached its rate limit; its requests wait in a queue", k.fields()...)
	}
	return isExcused
}

func (c *Client) keyOfPermit(ctx context.Context, permit Permit) (_ key, found bool) {
	if permit.IsDirect() {
		return c.queues.keyOf(ctx, &c.run, permit.Request, false)
	}
	return permit.queue.key, true
}
