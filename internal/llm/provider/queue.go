package provider

import "time"

// Queued is the state that a built-in client shares with a caller that has a queue in front of the endpoint's rate limit.
// The caller sets it in the [Reporter] before each attempt, and reads it afterwards. The zero value means that there is
// no queue.
type Queued struct {
	// CallerRetries makes the client return a rate limit immediately, so that the retry waits in the queue. The client
	// clears it with [Reporter.KeepRetries].
	CallerRetries bool
	// OnAccept, if not nil, is called when the endpoint starts a response with a successful status.
	OnAccept func()
	// Retry starts with the number of earlier attempts. The client updates it when it returns a rate limit.
	Retry Retry
	// Disabled is set by a client whose endpoint has the setting queue: false. The caller then ignores its rate limits.
	Disabled bool
	// WasInvalid is set by a client that has failed after the endpoint rejected its first request as invalid. If it has
	// failed with a rate limit, that has interrupted its repair of the request.
	WasInvalid bool
}

// Retry describes how a caller repeats a request after a rate limit.
type Retry struct {
	// Attempts counts the attempts so far.
	Attempts int
	// At is the earliest time for the retry. It is zero if the client would not have retried.
	At time.Time
}

// Queued returns the state of the latest attempt. r may be nil.
func (r *Reporter) Queued() Queued {
	if r == nil {
		return Queued{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.queued
}

// UpdateQueued changes the state of the latest attempt. It does nothing if r is nil.
func (r *Reporter) UpdateQueued(change func(*Queued)) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.queued)
}

// Accept records that the endpoint has started a response. r may be nil.
func (r *Reporter) Accept() {
	r.KeepRetries()
	if onAccept := r.Queued().OnAccept; onAccept != nil {
		onAccept()
	}
}

// KeepRetries records that the client has made progress that would be lost if the caller repeated the whole call. For
// example, it has started a response that it may have to continue, or has found a change that the endpoint needs. The
// client then retries any further rate limit itself. r may be nil.
func (r *Reporter) KeepRetries() {
	r.UpdateQueued(func(queued *Queued) { queued.CallerRetries = false })
}
