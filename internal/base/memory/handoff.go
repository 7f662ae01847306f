package memory

import (
	"sync"
	"time"
)

// handoffTimeout is how long a message's memory stays charged if no receiver claims it. The receiving actor
// may have stopped.
const handoffTimeout = 10 * time.Second

// handoffs transfers a memory charge from the actor that sends a message to the actor that receives it.
// Messages are protobufs and cannot carry the charge themselves.
type handoffs struct {
	mu      sync.Mutex
	pending map[any]func()
}

// HandOff stores the function that releases a message's memory, for the receiver to claim with
// [Budget.Receive]. If no receiver claims it in time, the budget calls the function itself. message must be a
// pointer, and b must not be nil.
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

// HandOff makes the receiver of message responsible for closing the account. If the account has taken nothing
// from the budget, HandOff closes it immediately.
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

// Adopt takes over the memory charge that the sender passed to HandOff with message, and keeps it until Reset
// or Close. Until then, the account's task must not wait for memory.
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
