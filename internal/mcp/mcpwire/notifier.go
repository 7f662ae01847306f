package mcpwire

import (
	"context"
	"sync"
)

// notifier passes a session's notifications to its current listener. The zero value drops them.
type notifier struct {
	mu     sync.Mutex
	listen func(method string, params []byte)
}

// set replaces the listener, unless ctx is done.
//
// A caller cancels one [Session.Watch] before it starts the next, but each runs in its own goroutine, so the cancelled
// one may get here last. If it replaced the listener, the caller would miss every later change. The check is made under
// the lock, so that the next Watch cannot come between the check and the assignment.
func (n *notifier) set(ctx context.Context, listen func(method string, params []byte)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if ctx.Err() == nil {
		n.listen = listen
	}
}

// current returns the listener, or nil if there is none.
func (n *notifier) current() func(method string, params []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.listen
}

func (n *notifier) notify(method string, params []byte) {
	if listen := n.current(); listen != nil {
		listen(method, params)
	}
}
