package harness

import (
	"fmt"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
)

// PanicInjector makes an actor panic on a chosen message. Shutdown messages do not count.
type PanicInjector struct {
	mu         sync.Mutex
	countdown  int
	after      bool
	panickedOn string
}

// Over selects the message to panic on, counting from 1, and whether to panic after handling it.
func (p *PanicInjector) Over(message int, after bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.countdown = message
	p.after = after
	p.panickedOn = ""
}

// On returns the type of the message that caused the panic, or "".
func (p *PanicInjector) On() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.panickedOn
}

func (p *PanicInjector) shouldPanic(message any) (before, after bool) {
	switch message.(type) {
	case *actor.Restarting, *actor.Stopping, *actor.Stopped:
		return false, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.countdown--
	if p.countdown != 0 {
		return false, false
	}
	p.panickedOn = fmt.Sprintf("%T", message)
	return !p.after, p.after
}

// Middleware returns the middleware that injects the panic.
func (p *PanicInjector) Middleware() []actor.ReceiverMiddleware {
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			before, after := p.shouldPanic(envelope.Message)
			if before {
				panic("before")
			}
			next(ctx, envelope)
			if after {
				panic("after")
			}
		}
	}}
}
