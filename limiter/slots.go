package limiter

import "github.com/psych-systems/psych-go/internal/base/fair"

// slots is a semaphore that serves waiting tenants in turn.
type slots struct {
	free    int
	waiting fair.Queue[*ticket]
}

// ticket is one call of Enter.
type ticket struct {
	tenant, server string
	stage          stage
	// admitted is closed when the work may start.
	admitted chan struct{}
}

type stage int

const (
	waitingForServer  stage = iota
	waitingForProcess       // has a server slot
	admitted                // has both slots
	released
)

// acquire takes a slot, or queues v and returns false.
func (l *slots) acquire(v *ticket) bool {
	if l.free > 0 {
		l.free--
		return true
	}
	l.waiting.Push(v.tenant, v)
	return false
}

// release frees a slot and returns the ticket that receives it, or nil.
func (l *slots) release() *ticket {
	for l.waiting.Tenants() > 0 {
		next := l.waiting.Next()
		if l.waiting.Remove(next.stage != released); next.stage != released {
			return next
		}
	}
	l.free++
	return nil
}
