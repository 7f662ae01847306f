package endpoint

import (
	"math/rand/v2"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

const (
	firstPause   = 500 * time.Millisecond
	longestPause = 8 * time.Second
	// longestWait is the longest Retry-After that a call waits for. A longer one is
	// returned to the caller in model.Unavailable.
	longestWait = 60 * time.Second
)

// pauseBefore is how long to wait after an attempt, the first being 1: any time
// up to a ceiling that doubles (full jitter), on top of what the endpoint asked for.
func pauseBefore(attempt int, first, after time.Duration) time.Duration {
	if attempt > 1 {
		first = backoff.Exponential(first, longestPause, attempt)
	}
	return after + rand.N(first+1)
}
