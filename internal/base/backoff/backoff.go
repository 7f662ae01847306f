// Package backoff computes retry delays.
package backoff

import (
	"context"
	"time"
)

const (
	first = time.Second
	// plateau is the longest delay during the first minutes of an outage. After
	// plateauAttempts the delay grows slowly, so that a day-long outage writes few records.
	plateau         = 16 * time.Second
	plateauAttempts = 20
	longest         = 5 * time.Minute
)

// Exponential returns base for attempt 1 and doubles it for each further attempt, up to limit.
func Exponential(base, limit time.Duration, attempt int) time.Duration {
	for ; attempt > 1 && base > 0 && base < limit; attempt-- {
		base += min(base, limit-base)
	}
	return min(base, limit)
}

// Delay returns the time to wait after the nth failure in a row, counted from 1. It is at
// least retryAfter. Jitter, a random number from 0 to 1, spreads callers that failed together.
func Delay(attempt int, retryAfter time.Duration, jitter float64) time.Duration {
	limit := Exponential(first, plateau, attempt) + time.Duration(max(attempt-plateauAttempts, 0))*time.Second
	half := min(limit, longest) / 2
	spread := max(half, min(retryAfter/4, plateau))
	return max(half, retryAfter) + time.Duration(jitter*float64(spread))
}

// Sleep waits for a duration, or returns the context's error.
func Sleep(ctx context.Context, duration time.Duration) error {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err()
}
