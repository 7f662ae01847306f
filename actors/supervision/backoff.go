package supervision

import (
	"math/rand/v2"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// Backoff is an exponential backoff with jitter.
type Backoff struct {
	// Base is the maximum first delay, and Cap the maximum of any delay.
	Base, Cap time.Duration
}

// Wait returns the delay after the nth consecutive failure, counted from 1. It is a random time between 10%
// and 100% of Base doubled n-1 times, limited to Cap.
func (b Backoff) Wait(n int) time.Duration { return b.Draw(n, rand.Int64N) }

// Draw is like Wait, but takes its randomness from the draw function. draw(n) must return a number in [0, n).
func (b Backoff) Draw(n int, draw func(below int64) int64) time.Duration {
	bound := backoff.Exponential(b.Base, b.Cap, n)
	least := bound / 10
	return least + time.Duration(draw(int64(bound-least)+1))
}
