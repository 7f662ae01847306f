package leaseholder

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Valid must never return true after it returned false, even while a renewal is extending the validity
// deadline.
func TestValid_StaysFalseDuringExtension(t *testing.T) {
	for range 200 {
		m := &Membership{began: time.Now()}
		m.fence.Store(int64(50 * time.Microsecond))
		var passed atomic.Bool
		var looking sync.WaitGroup
		for range 4 {
			looking.Go(func() {
				for after := false; !after; {
					after = passed.Load()
					if valid := m.Valid(); valid && after {
						t.Error("Valid returned true after false")
					} else if !valid {
						passed.Store(true)
					}
				}
			})
		}
		for extended := true; extended; {
			extended = m.extend(m.now() + 20*time.Microsecond)
		}
		if m.Valid() {
			t.Error("Valid is true after extend failed")
		}
		looking.Wait()
	}
}
