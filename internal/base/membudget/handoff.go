package membudget

import (
	"context"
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
	pending map[any]handoff
}

// handoff is the memory charge of one message. account is nil if the charge is not an account of this process.
type handoff struct {
	release func()
	account *Account
}

// HandOff stores the function that releases a message's memory, for the receiver to claim with
// [Budget.Receive]. If no receiver claims it in time, the budget calls the function itself. message must be a
// pointer, and b must not be nil.
func (b *Budget) HandOff(message any, release func()) { b.handOff(message, nil, release) }

func (b *Budget) handOff(message any, account *Account, release func()) {
	h := &b.handoffs
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending == nil {
		h.pending = map[any]handoff{}
	}
	timer := time.AfterFunc(handoffTimeout, func() {
		if unclaimed := b.Receive(message); unclaimed != nil {
			unclaimed()
		}
	})
	h.pending[message] = handoff{account: account, release: func() {
		timer.Stop()
		release()
	}}
}

// Receive returns the function that releases the memory of a message, or nil if it has none.
func (b *Budget) Receive(message any) (release func()) { return b.receive(message).release }

// ReceiveForLink is like [Budget.Receive], for a message that waits for another node's acknowledgement. If the link
// stalls and the message blocks other tenants, its charge ends early. The message itself is not dropped.
func (b *Budget) ReceiveForLink(message any) (release func()) {
	received := b.receive(message)
	if received.account == nil {
		return received.release
	}
	link := &Peer{Abort: received.release, unmeasured: true}
	link.Begin(received.account)
	return func() {
		_ = link.End(0, nil) // it has no error to replace
		received.release()
	}
}

func (b *Budget) receive(message any) handoff {
	if b == nil {
		return handoff{}
	}
	h := &b.handoffs
	h.mu.Lock()
	defer h.mu.Unlock()
	received := h.pending[message]
	delete(h.pending, message)
	return received
}

// HandOff makes the receiver of message responsible for closing the account. If the account has taken nothing
// from the budget, HandOff closes it immediately.
func (a *Account) HandOff(message any) {
	if a == nil {
		return
	}
	if a.holdsBudget() {
		a.budget.handOff(message, a, a.Close)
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
	received := a.budget.receive(message)
	if received.release == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.adopted = append(a.adopted, received)
	if a.closed {
		a.reset()
	}
}

// ChargeScratch charges the temporary copies of work on a response that has been read, and returns the function that refunds them.
//
// If the account has adopted the response, the account that has read it still holds its memory, and other work may be waiting
// for that. Only that account can wait for more without a deadlock, so it gets the charge. Nothing is charged if several
// accounts hold memory for the task, or if ctx ends first. The work continues in any case, because the response must not be lost.
func ChargeScratch(ctx context.Context, bytes int64) (refund func()) {
	holder := From(ctx).soleHolder()
	used := holder.Used()
	_ = holder.Charge(ctx, bytes)
	return func() { holder.RefundTo(used) }
}

// soleHolder returns the account that holds all of the task's memory, or nil if there is none.
func (a *Account) soleHolder() *Account {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case len(a.adopted) == 0:
		return a
	case len(a.adopted) == 1 && a.held == 0:
		return a.adopted[0].account.soleHolder()
	default:
		return nil
	}
}
