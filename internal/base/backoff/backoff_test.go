package backoff

import (
	"testing"
	"time"
)

func TestDelay_StaysWithinJitterRange(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		attempt              int
		retryAfter, from, to time.Duration
	}{
		{1, 0, s / 2, s}, {3, 0, 2 * s, 4 * s}, {20, 0, 8 * s, 16 * s}, {100_000, 0, 150 * s, 300 * s},
		{1, 40 * s, 40 * s, 50 * s}, {1, time.Hour, time.Hour, time.Hour + 16*s},
	} {
		if from, to := Delay(c.attempt, c.retryAfter, 0), Delay(c.attempt, c.retryAfter, 1); from != c.from || to != c.to {
			t.Errorf("attempt %d, Retry-After %s: %s to %s, want %s to %s", c.attempt, c.retryAfter, from, to, c.from, c.to)
		}
	}
}
