package mcpwire

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
)

// sharedStream reads a stream that carries all of a session's responses, as in stdio and HTTP+SSE, and charges the
// bytes to the tenant's memory budget.
//
// Until a message is complete, it is not known which request the message responds to. So each message is charged to a
// separate memory account, which is then handed to that request.
type sharedStream struct {
	// ctx ends when the stream is being closed. From then on, Read no longer waits for the memory budget, and reads the
	// rest of the stream without charging it.
	ctx    context.Context
	source io.Reader
	server membudget.Peer

	// mu guards message and earlier, which the waited method reads from other goroutines. Only the stream's goroutine
	// changes them.
	mu      sync.Mutex
	message *membudget.Account
	// earlier is the total time that the previous messages waited for the memory budget.
	earlier time.Duration
}

// share wraps source in a [sharedStream], stores that in w.shared, and returns it. source is the stream on which all of
// the wire's responses arrive, so share must be called before the first request. abort must end that stream; it is
// called if the server stalls in the middle of a message while other work needs its memory. See [membudget.Peer].
func (w *wire) share(ctx context.Context, source io.Reader, abort func()) io.Reader {
	w.shared = &sharedStream{ctx: ctx, source: source, server: membudget.Peer{Abort: abort}, message: w.tenant.Sibling("")}
	return w.shared
}

func (s *sharedStream) Read(p []byte) (int, error) {
	s.server.Begin(s.message)
	n, err := s.source.Read(p)
	err = s.server.End(n, err)
	_ = s.message.Charge(s.ctx, int64(n)*membudget.Copies)
	return n, err
}

// next opens a new memory account for the stream's next message. It must be called after each message. If the finished
// message was the reply to a pending request, its memory is still in use, so next attaches the old account to reply for
// [wire.adopt] to take over. If reply is nil, next releases the memory.
func (s *sharedStream) next(reply *Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reply != nil {
		s.message.HandOff(reply)
	} else {
		s.message.Close()
	}
	s.earlier += s.message.Waited()
	s.message = s.message.Sibling("")
}

func (s *sharedStream) waited() time.Duration {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.earlier + s.message.Waited()
}

// adopt moves the memory charge for a reply that arrived on a [sharedStream] to the account in ctx, which belongs to
// the request, and returns the reply. If ctx has no account, the charge is released.
func (w *wire) adopt(ctx context.Context, reply *Reply) Reply {
	account := membudget.From(ctx)
	if account == nil {
		account = w.tenant.Sibling("")
		defer account.Close()
	}
	account.Adopt(reply)
	return *reply
}

// waitClock measures how long reading one request's response has been paused because the memory budget was exhausted.
// On a [sharedStream] it includes the pauses of other messages since the clock was created, because they delay this
// response too. The zero value reports 0.
type waitClock struct {
	account *membudget.Account
	stream  *sharedStream
	start   time.Duration
}

func (w *wire) waitClock(account *membudget.Account) waitClock {
	clock := waitClock{account: account, stream: w.shared}
	clock.start = clock.elapsed()
	return clock
}

func (c waitClock) elapsed() time.Duration { return c.account.Waited() + c.stream.waited() - c.start }
