package fair

import (
	"testing"
	"time"
)

func TestCrowd_SpreadGrowsWithMembers(t *testing.T) {
	var c Crowd
	for members, want := range []time.Duration{0, 0, spreadPerMember, 2 * spreadPerMember} {
		if got := c.Spread(); got != want {
			t.Errorf("Spread with %d members = %s", members, got)
		}
		c.Join()
	}
	for range 100_000 {
		c.Join()
	}
	if got := c.Spread(); got != maxSpread {
		t.Errorf("Spread with 100,000 members = %s", got)
	}
	for range 100_003 {
		c.Leave()
	}
	if got := c.Spread(); got != 0 {
		t.Errorf("Spread with one member = %s", got)
	}
}
