package connshare

import (
	"context"
	"sync/atomic"
)

// This file distinguishes the callers that ride out a database outage, such as Runs, from those that need a
// prompt error, such as new HTTP requests. The distinction travels in a context, because it passes through the
// stores' public interfaces.

// ErrDatabase is pgdatabase.ErrAway, for packages that must not link a database driver.
var ErrDatabase = databaseError{}

type databaseError struct{}

func (databaseError) Error() string { return "the database is unavailable" }

type requestKey struct{}

// WithRequest returns the context of a request that has just arrived.
func WithRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, new(atomic.Int64))
}

// FailsFast reports whether an operation should fail instead of waiting for the database. That is the case for a
// request that has not been accepted, because its client can safely repeat it.
func FailsFast(ctx context.Context) bool {
	return ctx.Value(requestKey{}) != nil && AcceptedWrites(ctx) == 0
}

// AcceptWrite records that the context's request, if any, has sent a commit, whatever its outcome, or started a stream. From
// then on it waits for the database as a Run does.
func AcceptWrite(ctx context.Context) {
	if accepted, isRequest := ctx.Value(requestKey{}).(*atomic.Int64); isRequest {
		accepted.Add(1)
	}
}

// AcceptedWrites counts the calls of [AcceptWrite] for the context's request. An operation that leaves it unchanged has stored nothing.
func AcceptedWrites(ctx context.Context) int64 {
	if accepted, isRequest := ctx.Value(requestKey{}).(*atomic.Int64); isRequest {
		return accepted.Load()
	}
	return 0
}

// UnconfirmedError is the error of a write that has sent its commit, and can learn its outcome once the database is back.
type UnconfirmedError struct {
	Cause error
	// Before is the value of [AcceptedWrites] before the write.
	Before  int64
	Resolve func(context.Context) (committed, known bool, err error)
}

func (e *UnconfirmedError) Error() string { return e.Cause.Error() }
func (e *UnconfirmedError) Unwrap() error { return e.Cause }
