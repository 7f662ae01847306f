package fair

import (
	"sync/atomic"
	"time"
)

const (
	// spreadPerMember is how much each additional member adds to the interval that [Crowd.Spread] returns.
	spreadPerMember = 2 * time.Millisecond
	maxSpread       = 10 * time.Second
)

// Crowd counts the clients that may receive the same notification simultaneously, so that they can spread out
// the background work that it triggers. The zero value is empty. It is safe for concurrent use.
type Crowd struct{ members atomic.Int64 }

// Join adds a member.
func (c *Crowd) Join() { c.members.Add(1) }

// Leave removes a member.
func (c *Crowd) Leave() { c.members.Add(-1) }

// Spread returns the interval within which each member should pick a random start time. It is 0 for a single
// member.
func (c *Crowd) Spread() time.Duration {
	return min(time.Duration(max(c.members.Load()-1, 0))*spreadPerMember, maxSpread)
}
