package httppool

import (
	"io"
	"sync"
)

type readBuffer [64 << 10]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// readAhead reads a busy connection with fewer system calls. crypto/tls offers only a small buffer if records are
// small, as they are in a stream of events. A readAhead takes a large buffer after a read has filled the caller's,
// and returns it once it is consumed.
type readAhead struct {
	buffer *readBuffer
	// unread is the part of buffer that the caller has yet to receive, and err the error that follows it.
	unread []byte
	err    error
	// busy means that the source probably has more data.
	busy bool
}

func (r *readAhead) read(source io.Reader, p []byte) (n int, err error) {
	if r.buffer == nil && !r.busy {
		n, err = source.Read(p)
		r.busy = n == len(p)
		return n, err
	}
	if r.buffer == nil {
		r.buffer, _ = readBuffers.Get().(*readBuffer)
		n, r.err = source.Read(r.buffer[:])
		r.unread, r.busy = r.buffer[:n], n == len(r.buffer)
	}
	n = copy(p, r.unread)
	if r.unread = r.unread[n:]; len(r.unread) > 0 {
		return n, nil
	}
	readBuffers.Put(r.buffer)
	r.buffer, r.unread = nil, nil
	return n, r.err
}
