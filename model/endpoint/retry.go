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

// retryDelay returns the delay after an attempt, counted from 1: the delay that the endpoint requested, plus
// exponential backoff with full jitter.
func retryDelay(attempt int, first, after time.Duration) time.Duration {
	if attempt > 1 {
		first = backoff.Exponential(first, maxBackoff, attempt)
	}
	return after + rand.N(first+1)
}
