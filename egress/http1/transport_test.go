package http1_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/egress/http1"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newTransport(t testing.TB) *http1.Transport {
	t.Helper()
	transport := &http1.Transport{
		Dial: (&net.Dialer{}).DialContext, MaxIdlePerHost: 4, IdleTimeout: time.Minute, MaxHeaderBytes: 4 << 10,
		TLS: &tls.Config{MinVersion: tls.VersionTLS12}, HandshakeTimeout: testenv.HangTimeout,
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// raw is a server with a list of raw responses for each connection. It sends one per request and then closes
// the connection.
type raw struct {
	url                   string
	connections, requests atomic.Int32
}

func newRaw(t testing.TB, connections ...[]string) *raw {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &raw{url: "http://" + listener.Addr().String()}
	ended := make(chan struct{})
	t.Cleanup(func() { _ = listener.Close(); <-ended })
	go func() {
		defer close(ended)
		for _, answers := range connections {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.connections.Add(1)
			r.serve(conn, answers)
		}
	}()
	return r
}

func (r *raw) serve(conn net.Conn, answers []string) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for _, answer := range answers {
		request, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, request.Body)
		r.requests.Add(1)
		_, _ = io.WriteString(conn, answer)
	}
}

const ok = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\nok"

// posting sends each POST as a [http1.Post].
type posting struct{ *http1.Transport }

func (p posting) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method != http.MethodPost {
		return p.Transport.RoundTrip(request)
	}
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return nil, err
	}
	text, answer, err := p.Post(request.Context(), &http1.Post{
		Target: request.URL, Text: body, Limit: 1 << 20, Sent: &atomic.Bool{}, Request: func() *http.Request { return request },
	})
	if text != nil {
		answer = &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(text))}
	}
	return answer, err
}

// forBothAPIs runs a test with RoundTrip and with Post.
func forBothAPIs(t *testing.T, test func(t *testing.T, newTransport func(t testing.TB) http.RoundTripper)) {
	t.Helper()
	t.Run("request", func(t *testing.T) {
		test(t, func(t testing.TB) http.RoundTripper { return newTransport(t) })
	})
	t.Run("post", func(t *testing.T) {
		test(t, func(t testing.TB) http.RoundTripper { return posting{newTransport(t)} })
	})
}

func send(t testing.TB, by http.RoundTripper, method, url string) (string, error) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader("question"))
	if method == http.MethodGet {
		request, err = http.NewRequestWithContext(t.Context(), method, url, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	response, err := by.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func TestTransport_ReusesConnection(t *testing.T) {
	forBothAPIs(t, func(t *testing.T, newTransport func(t testing.TB) http.RoundTripper) {
		server, transport := newRaw(t, []string{ok, "HTTP/1.1 100 Continue\r\n\r\n" + ok, ok}), newTransport(t)
		for range 3 {
			if body, err := send(t, transport, http.MethodPost, server.url); err != nil || body != "ok" {
				t.Fatalf("%q, %v", body, err)
			}
		}
		if n := server.connections.Load(); n != 1 {
			t.Errorf("three requests in a row took %d connections", n)
		}
	})
}

// Excess or unread data must not become the next request's response.
func TestTransport_DropsUnusableConnection(t *testing.T) {
	forBothAPIs(t, func(t *testing.T, newTransport func(t testing.TB) http.RoundTripper) {
		for name, answer := range map[string]string{
			"excess data":       ok + "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nother",
			"Connection: close": "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok",
			"HTTP/1.0":          "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok",
		} {
			t.Run(name, func(t *testing.T) {
				server, transport := newRaw(t, []string{answer}, []string{ok}), newTransport(t)
				for range 2 {
					if body, err := send(t, transport, http.MethodPost, server.url); err != nil || body != "ok" {
						t.Fatalf("%q, %v", body, err)
					}
				}
			})
		}
		t.Run("not read to its end", func(t *testing.T) {
			server, transport := newRaw(t, []string{ok}, []string{ok}), newTransport(t)
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.url, nil)
			response, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			_ = response.Body.Close()
			if n, err := response.Body.Read(make([]byte, 2)); n != 0 || !errors.Is(err, http.ErrBodyReadAfterClose) {
				t.Errorf("Read after Close = %d, %v", n, err)
			}
			if body, err := send(t, transport, http.MethodPost, server.url); err != nil || body != "ok" {
				t.Fatalf("%q, %v", body, err)
			}
		})
	})
}

// Some servers close without "Connection: close". Some only half-close, so that a request is written but never
// gets a response.
func TestTransport_DetectsUnannouncedClose(t *testing.T) {
	forBothAPIs(t, func(t *testing.T, newTransport func(t testing.TB) http.RoundTripper) {
		for name, leave := range map[string]func(*net.TCPConn) error{"both directions": (*net.TCPConn).Close, "write side only": (*net.TCPConn).CloseWrite} {
			t.Run(name, func(t *testing.T) {
				left := make(chan error)
				url := serveEach(t, func(conn *net.TCPConn) {
					request, err := http.ReadRequest(bufio.NewReader(conn))
					if err != nil {
						return
					}
					_, _ = io.Copy(io.Discard, request.Body)
					_, _ = io.WriteString(conn, ok)
					left <- leave(conn)
				})
				transport := newTransport(t)
				for range 10 {
					if body, err := send(t, transport, http.MethodPost, url); err != nil || body != "ok" {
						t.Fatalf("%q, %v", body, err)
					}
					<-left
				}
			})
		}
	})
}

// serveEach calls serve for each connection, and closes it once the client has.
func serveEach(t testing.TB, serve func(*net.TCPConn)) (url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); serving.Wait() })
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				serve(conn.(*net.TCPConn))
				_, _ = io.Copy(io.Discard, conn)
			})
		}
	})
	return "http://" + listener.Addr().String()
}

// A request that the server has read may have been executed.
func TestTransport_RetriesOnlySafeMethods(t *testing.T) {
	forBothAPIs(t, func(t *testing.T, newTransport func(t testing.TB) http.RoundTripper) {
		for method, sent := range map[string]int32{http.MethodPost: 2, http.MethodGet: 3} {
			server, transport := newRaw(t, []string{ok, ""}, []string{ok}), newTransport(t)
			if _, err := send(t, transport, method, server.url); err != nil {
				t.Fatal(err)
			}
			_, err := send(t, transport, method, server.url)
			if again := err == nil; again != (method == http.MethodGet) || server.requests.Load() != sent {
				t.Errorf("%s: sent %d times, %v", method, server.requests.Load(), err)
			}
		}
	})
}

func TestTransport_ReturnsCancellationCause(t *testing.T) {
	enough := errors.New("enough")
	for name, begun := range map[string]string{"for the header": "HTTP/1.1 200", "for the body": "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf"} {
		t.Run(name, func(t *testing.T) {
			server, transport := newRaw(t, []string{begun, ""}), newTransport(t)
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(50*time.Millisecond, func() { cancel(enough) })
			request, _ := http.NewRequestWithContext(ctx, http.MethodGet, server.url, nil)
			response, err := transport.RoundTrip(request)
			if err == nil {
				_, err = io.ReadAll(response.Body)
				_ = response.Body.Close()
			}
			if !errors.Is(err, enough) {
				t.Errorf("ended with %v", err)
			}
		})
	}
}

func TestBody_CloseUnblocksRead(t *testing.T) {
	server, transport := newRaw(t, []string{"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", ""}), newTransport(t)
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.url, nil)
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(response.Body, make([]byte, len("half"))); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(50*time.Millisecond, func() { _ = response.Body.Close() })
	if text, err := io.ReadAll(response.Body); len(text) > 0 || !errors.Is(err, http.ErrBodyReadAfterClose) {
		t.Errorf("read %q, %v", text, err)
	}
}

// Content codings are case-insensitive (RFC 9110 section 8.4.1).
func TestTransport_DecompressesGzipAndReusesConnection(t *testing.T) {
	var packed strings.Builder
	packer := gzip.NewWriter(&packed)
	_, _ = io.WriteString(packer, "unfolded")
	_ = packer.Close()
	answer := func(coding string) string {
		return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Encoding: %s\r\nContent-Length: %d\r\n\r\n%s", coding, packed.Len(), packed.String())
	}
	server, transport := newRaw(t, []string{answer("gzip"), answer("GZip")}), newTransport(t)
	for range 2 {
		if body, err := send(t, transport, http.MethodPost, server.url); err != nil || body != "unfolded" {
			t.Errorf("%q, %v", body, err)
		}
	}
	if n := server.connections.Load(); n != 1 {
		t.Errorf("two requests in a row took %d connections", n)
	}
}

func TestTransport_LimitsHeaderSize(t *testing.T) {
	server, transport := newRaw(t, []string{"HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 64<<10) + "\r\n\r\n"}), newTransport(t)
	if _, err := send(t, transport, http.MethodGet, server.url); err == nil {
		t.Error("a header of 64 KiB was read where 4 are allowed")
	}
}

func TestTransport_ClosesIdleConnections(t *testing.T) {
	closed := make(chan struct{})
	server := nettest.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), func(server *http.Server) {
		server.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				close(closed)
			}
		}
	})
	defer server.Close()
	transport := newTransport(t)
	transport.IdleTimeout = 20 * time.Millisecond
	if _, err := send(t, transport, http.MethodPost, server.URL); err != nil {
		t.Fatal(err)
	}
	<-closed
}

func TestTransport_HTTP2OnlyServerFailsHandshake(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.EnableHTTP2, server.Config.Protocols = true, &http.Protocols{}
	server.Config.Protocols.SetHTTP2(true)
	server.StartTLS()
	defer server.Close()
	transport := newTransport(t)
	transport.TLS = server.Client().Transport.(*http.Transport).TLSClientConfig
	_, err := send(t, transport, http.MethodPost, server.URL)
	if _, unsecured := errors.AsType[*http1.HandshakeError](err); !unsecured {
		t.Errorf("ended with %v", err)
	}
}

// A line break in any part of a request could inject a header or another request.
func TestTransport_RejectsCRLFInjection(t *testing.T) {
	const more = " HTTP/1.1\r\nX: "
	for name, modify := range map[string]func(*http.Request){
		"the method":       func(r *http.Request) { r.Method = "GET /" + more },
		"the query":        func(r *http.Request) { r.URL.RawQuery = "a" + more },
		"an opaque URL":    func(r *http.Request) { r.URL.Opaque = "/" + more },
		"the host":         func(r *http.Request) { r.Host = "a\r\nX: " },
		"a header's name":  func(r *http.Request) { r.Header["A: b\r\nX"] = []string{""} },
		"a header's value": func(r *http.Request) { r.Header["A"] = []string{"b\r\nX: "} },
	} {
		server, transport := newRaw(t, []string{ok}), newTransport(t)
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.url, nil)
		modify(request)
		if response, err := transport.RoundTrip(request); err == nil {
			_ = response.Body.Close()
			t.Errorf("%s was sent", name)
		}
	}
}

func TestTakes_RejectsLargeOrUnusualRequests(t *testing.T) {
	for name, modify := range map[string]func(*http.Request){
		"nothing":         func(*http.Request) {},
		"a large body":    func(r *http.Request) { r.ContentLength = 1 << 20 },
		"an unknown size": func(r *http.Request) { r.ContentLength = -1 },
		"an upgrade":      func(r *http.Request) { r.Header.Set("Upgrade", "websocket") },
		"a trailer":       func(r *http.Request) { r.Trailer = http.Header{"X": nil} },
	} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://example.com", strings.NewReader("question"))
		modify(request)
		if taken := http1.Takes(request); taken != (name == "nothing") {
			t.Errorf("%s: %t", name, taken)
		}
	}
}

func TestTransport_DoesNotSendCancelledRequest(t *testing.T) {
	forBothAPIs(t, func(t *testing.T, newTransport func(t testing.TB) http.RoundTripper) {
		server, transport := newRaw(t, []string{ok, ok}), newTransport(t)
		if _, err := send(t, transport, http.MethodPost, server.url); err != nil {
			t.Fatal(err)
		}
		enough := errors.New("enough")
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(enough)
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.url, strings.NewReader("question"))
		if _, err := transport.RoundTrip(request); !errors.Is(err, enough) {
			t.Errorf("it ended with %v", err)
		}
		if n := server.requests.Load(); n != 1 {
			t.Errorf("%d requests were sent", n)
		}
	})
}
