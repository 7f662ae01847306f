package connshare

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// This file lets the background loops of a process share a transaction when they poll the database.
//
// Each loop waits with [SleepUntilPoll], so that the loops wake together, and marks its query with [MarkPoll]. A store may then delay
// the query by a few milliseconds, to send it with the others.

// NextPoll returns the time until the clock next shows a multiple of interval. For example, a loop with an interval of one
// second wakes with every fourth turn of one with 250 ms.
func NextPoll(interval time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(interval).Add(interval).Sub(now)
}

// SleepUntilPoll waits for [NextPoll]. It returns the context's error if that is done first.
func SleepUntilPoll(ctx context.Context, interval time.Duration) error {
	return backoff.Sleep(ctx, NextPoll(interval))
}

type markKey struct{}

// MarkPoll returns a context whose first read is a background poll. Further reads, which fetch what the poll has found, are
// not delayed.
func MarkPoll(ctx context.Context) context.Context {
	return context.WithValue(ctx, markKey{}, new(atomic.Bool))
}

// TakePoll reports whether a read is the first one with a context from [MarkPoll].
func TakePoll(ctx context.Context) bool {
	taken, marked := ctx.Value(markKey{}).(*atomic.Bool)
	return marked && !taken.Swap(true)
}
