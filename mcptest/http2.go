package mcptest

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http2"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// lastStream is the highest stream ID. A GOAWAY with it marks every request as processed.
const lastStream = 1<<31 - 1

// GoAway sends an HTTP/2 GOAWAY. If processed is true, the frame marks this request as processed, and a later
// step sends the response. Otherwise it marks this and later requests as unprocessed, and closes the
// connection. Without HTTP/2, GoAway behaves like [Close].
func GoAway(processed bool) Behaviour {
	name := map[bool]string{true: "GOAWAY that answers still", false: "GOAWAY without this request"}[processed]
	return Do(name, func(x *Exchange) {
		c, ok := x.http.Context().Value(frameConnKey{}).(*frameConn)
		switch {
		case !ok:
			x.answered = true
			x.over = true
			panic(http.ErrAbortHandler)
		case processed:
			c.frame(x, func(f *http2.Framer) error { return f.WriteGoAway(lastStream, http2.ErrCodeNo, nil) })
		default:
			x.answered = true
			x.over = true
			stream := c.streamOf(x.Request.Body)
			c.frame(x, func(f *http2.Framer) error { return f.WriteGoAway(stream-1, http2.ErrCodeNo, nil) })
			// An immediate close could fail one of the client's writes before it has read the frame.
			_ = backoff.Sleep(x.Context(), 2*time.Second)
			_ = c.Close()
		}
	})
}

// RefuseStream resets the request with HTTP/2's REFUSED_STREAM, which indicates that it was not processed.
// Without HTTP/2 it is [Close].
func RefuseStream() Behaviour {
	return Do("a refused stream", func(x *Exchange) {
		x.answered = true
		x.over = true
		c, ok := x.http.Context().Value(frameConnKey{}).(*frameConn)
		if !ok {
			panic(http.ErrAbortHandler)
		}
		stream := c.streamOf(x.Request.Body)
		c.frame(x, func(f *http2.Framer) error { return f.WriteRSTStream(stream, http2.ErrCodeRefusedStream) })
		<-x.Context().Done() // keep the server from writing to the stream
	})
}

// BreakConnection closes the request's connection. With HTTP/2 this also fails the other requests on it.
func BreakConnection() Behaviour {
	return Do("a broken connection", func(x *Exchange) {
		c, ok := x.http.Context().Value(frameConnKey{}).(*frameConn)
		if !ok {
			x.reset()
			return
		}
		x.answered = true
		x.over = true
		_ = c.Close()
	})
}

// frameConn is an HTTP/2 connection into which extra frames can be injected. It inspects the client's frames
// to find each request's stream.
type frameConn struct {
	*tls.Conn
	// head collects a frame header. left counts the unread bytes of the payload, or of the client preface.
	// data is the stream of the current DATA frame, or 0.
	head []byte
	left int
	data uint32
	// began is closed after the server's first write, because its settings must come first.
	began     chan struct{}
	beginning sync.Once

	mu sync.Mutex
	// streams lists the streams that the client opened, oldest first.
	streams []clientStream
}

// clientStream is a stream and the request body received so far.
type clientStream struct {
	id   uint32
	body []byte
}

// maxTrackedStreams limits the recent streams that a connection tracks.
const maxTrackedStreams = 100

type frameConnKey struct{}

// serveHTTP2 is an http.Server's TLSNextProto function.
func serveHTTP2(server *http.Server, connection *tls.Conn, handler http.Handler) {
	c := &frameConn{Conn: connection, left: len(http2.ClientPreface), began: make(chan struct{})}
	base := server.BaseContext(nil)
	//nolint:staticcheck // net/http cannot serve a wrapped HTTP/2 connection
	(&http2.Server{}).ServeConn(c, &http2.ServeConnOpts{
		Context:    context.WithValue(base, frameConnKey{}, c),
		BaseConfig: server,
		Handler:    handler,
	})
}

// frame injects one frame between the server's own.
func (c *frameConn) frame(x *Exchange, write func(*http2.Framer) error) {
	select {
	case <-c.began:
	case <-x.Context().Done():
		return
	}
	_ = write(http2.NewFramer(c.Conn, nil)) // the client may have disconnected
}

func (c *frameConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.beginning.Do(func() { close(c.began) })
	return n, err
}

func (c *frameConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.parseFrames(p[:n])
	return n, err
}

// streamOf returns the newest stream with the given body, or else the newest stream. Bodies are unique because
// of their JSON-RPC IDs.
func (c *frameConn) streamOf(body []byte) uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, stream := range slices.Backward(c.streams) {
		if bytes.Equal(stream.body, body) {
			return stream.id
		}
	}
	return c.streams[len(c.streams)-1].id
}

// parseFrames tracks the client's frames. It ignores padding, which Go clients never send.
func (c *frameConn) parseFrames(data []byte) {
	const headerLength = 9
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(data) > 0 {
		if c.left > 0 {
			passed := min(c.left, len(data))
			c.appendBody(data[:passed])
			c.left -= passed
			data = data[passed:]
			continue
		}
		taken := min(headerLength-len(c.head), len(data))
		c.head = append(c.head, data[:taken]...)
		data = data[taken:]
		if len(c.head) < headerLength {
			return
		}
		c.left = int(c.head[0])<<16 | int(c.head[1])<<8 | int(c.head[2])
		stream := binary.BigEndian.Uint32(c.head[5:]) & lastStream
		c.data = 0
		switch http2.FrameType(c.head[3]) {
		case http2.FrameHeaders:
			c.streams = append(c.streams[max(0, len(c.streams)+1-maxTrackedStreams):], clientStream{id: stream})
		case http2.FrameData:
			c.data = stream
		}
		c.head = c.head[:0]
	}
}

// appendBody appends payload to the body of the current frame's stream.
func (c *frameConn) appendBody(payload []byte) {
	if at := slices.IndexFunc(c.streams, func(stream clientStream) bool { return stream.id == c.data }); at >= 0 {
		c.streams[at].body = append(c.streams[at].body, payload...)
	}
}
