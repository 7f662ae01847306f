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
func (s *Sessions) Subscribe(ctx context.Context, logger *zap.Logger, address Address, deliver func([]byte)) (stop func()) {
	read := func() []byte {
		defer panics.Recover(logger, nil)
		return s.read(ctx, address.Scope, address.note())
	}
	own := &subscription{deliver: deliver}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting[address] = own
	own.poll = time.AfterFunc(pollInterval, func() {
		if message := read(); message != nil {
			s.deliverHere(address, message)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.waiting[address] == own {
			own.poll.Reset(pollInterval)
		}
	})
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		own.poll.Stop()
		if s.waiting[address] == own {
			delete(s.waiting, address)
		}
	}
}

// Deliver passes a non-empty message to its subscriber, through the store if it is not in this process.
func (s *Sessions) Deliver(ctx context.Context, address Address, message []byte) error {
	if s.deliverHere(address, message) {
		return nil
	}
	return s.put(ctx, address.Scope, address.note(), message, inventory.SessionMessage.Lifetime)
}

func (s *Sessions) deliverHere(address Address, message []byte) bool {
	s.mu.Lock()
	found := s.waiting[address]
	delete(s.waiting, address)
	s.mu.Unlock()
	if found != nil {
		found.deliver(message)
	}
	return found != nil
}
