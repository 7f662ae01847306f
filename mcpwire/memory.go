package mcpwire

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/memory"
)

// sharedStream charges a stream that carries all of a session's responses to the tenant's memory.
// Each message has its own account, because its request is known only once it is complete.
type sharedStream struct {
	// ctx ends a wait for memory. The rest of the stream is then read without a charge.
	ctx    context.Context
	source io.Reader

	// mu guards the fields below against waited. Only the stream's goroutine changes them.
	mu      sync.Mutex
	message *memory.Account
	// earlier is how long the previous messages waited.
	earlier time.Duration
}

// share returns the reader of the wire's only stream. It must be called before the first request.
func (w *wire) share(ctx context.Context, source io.Reader) io.Reader {
	w.shared = &sharedStream{ctx: ctx, source: source, message: w.tenant.Sibling("")}
	return w.shared
}

func (s *sharedStream) Read(p []byte) (int, error) {
	n, err := s.source.Read(p)
	_ = s.message.Charge(s.ctx, int64(n)*memory.Copies)
	return n, err
}

// next starts the account of the next message. The current one follows reply, unless that is nil.
func (s *sharedStream) next(reply *Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reply != nil {
		s.message.HandOff(reply)
	} else {
		s.message.Close()
	}
	s.earlier, s.message = s.earlier+s.message.Waited(), s.message.Sibling("")
}

func (s *sharedStream) waited() time.Duration {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.earlier + s.message.Waited()
}

// adopt makes a request's account responsible for the memory of its reply.
func (w *wire) adopt(ctx context.Context, reply *Reply) Reply {
	account := memory.From(ctx)
	if account == nil {
		account = w.tenant.Sibling("")
		defer account.Close()
	}
	account.Adopt(reply)
	return *reply
}

// waitClock measures how long one request's response has waited for memory. The zero value reads 0.
type waitClock struct {
	account *memory.Account
	stream  *sharedStream
	start   time.Duration
}

func (w *wire) waitClock(account *memory.Account) waitClock {
	clock := waitClock{account: account, stream: w.shared}
	clock.start = clock.elapsed()
	return clock
}

func (c waitClock) elapsed() time.Duration { return c.account.Waited() + c.stream.waited() - c.start }
