package memory

import (
	"sync"
	"time"
)

// handoffTimeout is how long a handoff waits for a receiver, which may have stopped.
const handoffTimeout = 10 * time.Second

// handoffs lets a charge follow a message between actors. Messages are protobufs and cannot carry it.
type handoffs struct {
	mu      sync.Mutex
	pending map[any]func()
}

// HandOff keeps release for the receiver of message, which must be a pointer. If no receiver calls
// [Budget.Receive] in time, it calls release itself. b must not be nil.
func (b *Budget) HandOff(message any, release func()) {
	h := &b.handoffs
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending == nil {
		h.pending = map[any]func(){}
	}
	timer := time.AfterFunc(handoffTimeout, func() {
		if unclaimed := b.Receive(message); unclaimed != nil {
			unclaimed()
		}
	})
	h.pending[message] = func() {
		timer.Stop()
		release()
	}
}

// Receive returns the function that releases the memory of a message, or nil if it has none.
func (b *Budget) Receive(message any) (release func()) {
	if b == nil {
		return nil
	}
	h := &b.handoffs
	h.mu.Lock()
	defer h.mu.Unlock()
	release = h.pending[message]
	delete(h.pending, message)
	return release
}

// HandOff passes the account to the receiver of message, or closes it if it holds nothing.
func (a *Account) HandOff(message any) {
	if a == nil {
		return
	}
	a.mu.Lock()
	holds := a.held > 0 || len(a.adopted) > 0
	a.mu.Unlock()
	if holds {
		a.budget.HandOff(message, a.Close)
	} else {
		a.Close()
	}
}

// Adopt receives what was handed off with message, and keeps it until Reset or Close. Until then, the
// account's work must not wait for memory.
func (a *Account) Adopt(message any) {
	if a == nil {
		return
	}
	release := a.budget.Receive(message)
	if release == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.adopted = append(a.adopted, release); a.closed {
		a.reset()
	}
}
