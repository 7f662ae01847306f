package mcpwire

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

// outgoing is one message that [stdio.send] passes to the goroutine that writes to the process's standard input.
type outgoing struct {
	line   []byte
	sendBy int64
	fence  toolcall.Fence
	// done is closed when the writer has finished with the message. written is then true if the message was written,
	// and expired is the fault if it was not written because of sendBy or fence.
	done    chan struct{}
	written bool
	expired *Fault
}

// send writes a message to the process as one line, replacing any line breaks in message in place. If ctx ends after
// the writer has taken the message, send returns a fault but the write continues, because half a line would corrupt the
// next message.
func (s *stdio) send(ctx context.Context, message []byte, sendBy int64, fence toolcall.Fence) *Fault {
	if ctx.Err() != nil {
		return s.interrupted(ctx, false)
	}
	for i, c := range message {
		if c == '\n' || c == '\r' { // in valid JSON these occur only between tokens
			message[i] = ' '
		}
	}
	out := &outgoing{line: append(message, '\n'), sendBy: sendBy, fence: fence, done: make(chan struct{})}
	select {
	case s.outbox <- out:
	case <-ctx.Done():
		return s.interrupted(ctx, false)
	case <-s.running.Done():
		return s.exited(ctx, false)
	}
	select {
	case <-out.done:
	case <-ctx.Done():
		return s.interrupted(ctx, true)
	}
	if out.written || out.expired != nil {
		return out.expired
	}
	return s.exited(ctx, false)
}

func (s *stdio) writeLoop() {
	for {
		select {
		case out := <-s.outbox:
			s.write(out)
		case <-s.running.Done():
			return
		}
	}
}

// write writes one line to the process. It checks the sendBy deadline and the fence immediately before writing, because
// the line may have waited behind a full pipe.
func (s *stdio) write(out *outgoing) {
	defer close(out.done)
	out.expired = s.checkLease(out.sendBy)
	if out.expired != nil || s.running.Err() != nil {
		return
	}
	if err := out.fence.Check(); err != nil {
		out.expired = s.credentialFault(err)
		return
	}
	n, err := s.process.Write(out.line)
	out.written = n >= len(out.line)-1 // a server may act on a message without its newline
	if err != nil {
		// The write probably failed because the process has exited. It may have written responses before that, so give
		// the reader time to deliver them before stopping the session.
		select {
		case <-s.running.Done():
		case <-time.After(lateReplyWait):
			s.stop(errPipeClosed)
		}
	}
}
