package mcpserver

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/messages"
)

// pollInterval is how often a waiting request looks for a message that another process received.
const pollInterval = 500 * time.Millisecond

// Address identifies a message that a client sends about a request in flight: the cancellation of
// its own request, or the response to the server's.
type Address struct {
	Scope messages.Scope
	Nonce string
	// RequestID is the request's ID in JSON.
	RequestID    string
	Cancellation bool
}

func (a Address) note() string {
	return inventory.SessionMessage.Name(a.Nonce, strconv.FormatBool(a.Cancellation), fmt.Sprintf("%x", sha256.Sum256([]byte(a.RequestID))))
}

type subscription struct {
	deliver func([]byte)
	// poll is guarded by Sessions.mu.
	poll *time.Timer
}

// Subscribe calls deliver at most once, with the message for an address. deliver must not block.
// The caller must call stop. A request that finishes quickly never reads the store.
func (s *Sessions) Subscribe(ctx context.Context, logger *zap.Logger, to Address, deliver func([]byte)) (stop func()) {
	read := func() []byte {
		defer panics.Recover(logger, nil)
		return s.read(ctx, to.Scope, to.note())
	}
	own := &subscription{deliver: deliver}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting[to] = own
	own.poll = time.AfterFunc(pollInterval, func() {
		if message := read(); message != nil {
			s.deliverHere(to, message)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.waiting[to] == own {
			own.poll.Reset(pollInterval)
		}
	})
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		own.poll.Stop()
		if s.waiting[to] == own {
			delete(s.waiting, to)
		}
	}
}

// Deliver passes a non-empty message to its subscriber, through the store if it is not in this process.
func (s *Sessions) Deliver(ctx context.Context, to Address, message []byte) error {
	if s.deliverHere(to, message) {
		return nil
	}
	return s.put(ctx, to.Scope, to.note(), message, inventory.SessionMessage.Lifetime)
}

func (s *Sessions) deliverHere(to Address, message []byte) bool {
	s.mu.Lock()
	found := s.waiting[to]
	delete(s.waiting, to)
	s.mu.Unlock()
	if found != nil {
		found.deliver(message)
	}
	return found != nil
}
