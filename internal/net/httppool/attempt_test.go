package httppool

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

func startTLS(t *testing.T, server *httptest.Server) *Transport {
	server.StartTLS()
	t.Cleanup(server.Close)
	base := server.Client().Transport.(*http.Transport)
	pool := New(&http.Transport{DialContext: new(net.Dialer).DialContext, TLSClientConfig: base.TLSClientConfig.Clone(), ForceAttemptHTTP2: true})
	t.Cleanup(pool.CloseIdleConnections)
	return pool
}

func TestTransport_NeverResendsAfterLostConnection(t *testing.T) {
	var calls atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if calls.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	}))
	pool := startTLS(t, server)
	if first, second := post(pool, server.URL), post(pool, server.URL); first != nil || second == nil || calls.Load() != 2 {
		t.Errorf("got %v and %v after %d calls, want the second of 2 calls to fail", first, second, calls.Load())
	}
}

// net/http pools a connection before it delivers a response without a body. If the request is cancelled between those
// steps, net/http closes the connection, although the next request may have taken it.
func TestTransport_CancellationSparesTheNextRequest(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		var calls atomic.Int64
		server := nettest.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
		defer server.Close()
		pool := New(&http.Transport{DialContext: nettest.Dialer(t), IdleConnTimeout: time.Minute})
		defer pool.CloseIdleConnections()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		returned := make(chan struct{})
		next := make(chan error, 1)
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{PutIdleConn: func(error) {
			go func() { next <- post(pool, server.URL) }()
			synctest.Wait() // until it has taken the connection
			cancel()
			<-returned
		}})
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, strings.NewReader("call"))
		_, err := pool.RoundTrip(request)
		close(returned)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the cancelled request: %v", err)
		}
		if err := <-next; err != nil || calls.Load() != 2 {
			t.Errorf("the next request: %v, after %d calls", err, calls.Load())
		}
	})
}

func TestTransport_ResendsOnlyRefusedStreams(t *testing.T) {
	reset := func(code http2.ErrCode) func(*http2.Framer, uint32) {
		return func(f *http2.Framer, stream uint32) { f.WriteRSTStream(stream, code) }
	}
	for name, test := range map[string]struct {
		fail  func(*http2.Framer, uint32)
		calls int64
	}{
		"PROTOCOL_ERROR": {reset(http2.ErrCodeProtocol), 1},
		"INTERNAL_ERROR": {reset(http2.ErrCodeInternal), 1},
		"REFUSED_STREAM": {reset(http2.ErrCodeRefusedStream), 2},
		"GOAWAY":         {func(f *http2.Framer, _ uint32) { f.WriteGoAway(0, http2.ErrCodeNo, nil) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int64
			server := frameServer(func(f *http2.Framer, stream uint32) {
				if calls.Add(1) == 1 {
					test.fail(f, stream)
					return
				}
				const status200 = 0x88 // in HPACK
				f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte{status200}, EndHeaders: true, EndStream: true})
			})
			pool := startTLS(t, server)
			defer server.CloseClientConnections()
			if err := post(pool, server.URL); calls.Load() != test.calls || (err == nil) != (test.calls == 2) {
				t.Errorf("got %v after %d calls, want %d calls", err, calls.Load(), test.calls)
			}
		})
	}
}

// frameServer returns an HTTP/2 server that calls respond after each request body.
func frameServer(respond func(f *http2.Framer, stream uint32)) *httptest.Server {
	server := httptest.NewUnstartedServer(nil)
	server.EnableHTTP2 = true
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){"h2": func(_ *http.Server, c *tls.Conn, _ http.Handler) {
		io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		framer := http2.NewFramer(c, c)
		framer.WriteSettings()
		for {
			frame, err := framer.ReadFrame()
			if err != nil {
				return
			}
			if data, ok := frame.(*http2.DataFrame); ok && data.StreamEnded() {
				respond(framer, data.StreamID)
			}
		}
	}}
	return server
}

func TestTransport_IgnoresDataAfterResponse(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok and more\r\n\r\n")
		io.Copy(io.Discard, c)
	}))
	pool := startTLS(t, server)
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for range 4 {
				if err := post(pool, server.URL); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
}
