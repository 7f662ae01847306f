package endpoint

import (
	"math/rand/v2"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

const (
	defaultBackoff = 500 * time.Millisecond
	maxBackoff     = 8 * time.Second
	// maxRetryAfter is the longest Retry-After that a call waits for. A longer one is returned to the caller
	// in model.Unavailable.
	maxRetryAfter = 60 * time.Second
)

// retryDelay returns how long to wait after a failed attempt. Attempts are counted from 1. The result is the delay that
// the endpoint requested (the argument after) plus a random backoff. The argument first is the maximum backoff after
// attempt 1. That maximum doubles with each attempt, up to maxBackoff.
func retryDelay(attempt int, first, after time.Duration) time.Duration {
	if attempt > 1 {
		first = backoff.Exponential(first, maxBackoff, attempt)
	}
	return after + rand.N(first+1)
}
