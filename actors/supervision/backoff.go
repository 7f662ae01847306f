package supervision

import (
	"math/rand/v2"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// Backoff is a wait that doubles with each failure in a row.
type Backoff struct {
	// Base bounds the first wait, Cap every wait.
	Base, Cap time.Duration
}

// Wait returns how long to wait after the nth failure in a row, counted from 1:
// a random time of up to Base doubled n-1 times, and at least a tenth of that,
// so that many who failed together do not return together.
func (b Backoff) Wait(n int) time.Duration { return b.Draw(n, rand.Int64N) }

// Draw is Wait with another source of chance, which draws a number from 0 up to and
// without below.
func (b Backoff) Draw(n int, draw func(below int64) int64) time.Duration {
	bound := backoff.Exponential(b.Base, b.Cap, n)
	least := bound / 10
	return least + time.Duration(draw(int64(bound-least)+1))
}
