// Package outage distinguishes the callers that ride out a database outage, such as Runs, from those that need a
// prompt error, such as new HTTP requests. The distinction travels in a context, because it passes through the
// stores' released interfaces.
package outage

import (
	"context"
	"sync/atomic"
)

// ErrDatabase is pgdatabase.ErrAway, for packages that must not link a database driver.
var ErrDatabase = databaseError{}

type databaseError struct{}

func (databaseError) Error() string { return "the database is unavailable" }

type key struct{}

// WithRequest returns the context of a request that has just arrived.
func WithRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, new(atomic.Int64))
}

// FailsFast reports whether an operation should fail instead of waiting for the database. That is the case for a
// request that has not been accepted, because its client can safely repeat it.
func FailsFast(ctx context.Context) bool {
	return ctx.Value(key{}) != nil && Accepted(ctx) == 0
}

// Accept records that the context's request, if any, has sent a commit, whatever its outcome, or started a stream. From
// then on it waits for the database as a Run does.
func Accept(ctx context.Context) {
	if accepted, isRequest := ctx.Value(key{}).(*atomic.Int64); isRequest {
		accepted.Add(1)
	}
}

// Accepted counts the calls of [Accept] for the context's request. An operation that leaves it unchanged has stored nothing.
func Accepted(ctx context.Context) int64 {
	if accepted, isRequest := ctx.Value(key{}).(*atomic.Int64); isRequest {
		return accepted.Load()
	}
	return 0
}

// UnconfirmedError is the error of a write that has sent its commit, and can learn its outcome once the database is back.
type UnconfirmedError struct {
	Cause error
	// Before is the value of [Accepted] before the write.
	Before  int64
	Resolve func(context.Context) (committed, known bool, err error)
}

func (e *UnconfirmedError) Error() string { return e.Cause.Error() }
func (e *UnconfirmedError) Unwrap() error { return e.Cause }
