package egress_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/egress"
)

// rawServer responds to /foreign with arbitrary bytes, and to any other request with its path.
type rawServer struct {
	url      string
	response atomic.Pointer[[]byte]
	requests atomic.Int32 // requests for /foreign
}

// rawIdleTimeout is when a rawServer closes an idle connection, which unblocks a client that waits for more of
// a response.
const rawIdleTimeout = 5 * time.Millisecond

func newRawServer(tb testing.TB) *rawServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = listener.Close() })
	s := &rawServer{url: "http://" + listener.Addr().String()}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go s.serve(conn)
		}
	}()
	return s
}

func (s *rawServer) serve(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for {
		request, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, request.Body)
		wire := []byte(fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(request.URL.Path), request.URL.Path))
		if request.URL.Path == "/foreign" {
			s.requests.Add(1)
			wire = *s.response.Load()
		}
		// One write, so that excess data arrives together with the response.
		if _, err := conn.Write(wire); err != nil {
			return
		}
		_ = conn.SetReadDeadline(time.Now().Add(rawIdleTimeout))
	}
}

// parsedResponse is a response as a client parsed it.
type parsedResponse struct {
	status          int
	header, trailer http.Header
	body            string
	failed          bool // if status is 0, the header was incomplete
}

func (s *rawServer) request(t *testing.T, client *http.Client, method, path string) parsedResponse {
	var body io.Reader
	if method == http.MethodPost {
		body = strings.NewReader("{}")
	}
	request, err := http.NewRequestWithContext(t.Context(), method, s.url+path, body)
	if err != nil {
		t.Fatal(err)
	}
	own := *client
	own.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := own.Do(request)
	if err != nil {
		return parsedResponse{failed: true}
	}
	text, err := io.ReadAll(response.Body)
	err = errors.Join(err, response.Body.Close())
	return parsedResponse{response.StatusCode, response.Header, response.Trailer, string(text), err != nil}
}

// For any response bytes, an egress client parses what net/http does. It never repeats a request that may have
// run, and leftover bytes never become a later response.
func FuzzRawResponse(f *testing.F) {
	const ok = "HTTP/1.1 200 OK\r\n"
	const whole = ok + "Content-Length: 2\r\n\r\nhi"
	var packed bytes.Buffer
	zipper := gzip.NewWriter(&packed)
	_, _ = zipper.Write([]byte("hi"))
	_ = zipper.Close()
	for _, wire := range []string{
		whole, whole + whole, whole + "x", whole + "\r\n", ok + "\r\nto the end", "HTTP/1.0 200 OK\r\n\r\nhi", "HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 2\r\n\r\nhi",
		"HTTP/1.1 100 Continue\r\n\r\n" + whole, "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 102 Processing\r\n\r\n" + whole, strings.Repeat("HTTP/1.1 102 P\r\n\r\n", 9) + whole, "HTTP/1.1 100 Continue\r\n\r\n",
		ok + "Transfer-Encoding: chunked\r\n\r\n1;a=b\r\nh\r\n1 \r\ni\r\n0\r\n\r\n", ok + "Trailer: A\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nA: b\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n" + whole,
		ok + "Transfer-Encoding: chunked\r\n\r\n5\r\nhi", ok + "Transfer-Encoding: chunked\r\n\r\nx\r\n", ok + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n",
		ok + "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n2\r\nhi\r\n0\r\n\r\n", ok + "Content-Length: 2\r\nContent-Length: 3\r\n\r\nhi!", ok + "Content-Length: 2\r\nContent-Length: 2\r\n\r\nhi", ok + "Content-Length: -1\r\n\r\nhi", ok + "Content-Length: +2\r\n\r\nhi",
		ok + "Content-Length: 9\r\n\r\nhi", ok + "Content-Le", "HTTP/1.1", "", "\r\n" + whole, "SSH-2.0-x\r\n", "HTTP/2.0 200 OK\r\n\r\n", "HTTP/1.1 99 x\r\n\r\n", "HTTP/1.1 000 x\r\n\r\n", "HTTP/1.1 099 x\r\nContent-Length: 2\r\n\r\nhi", "HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n",
		ok + "Connection: close\r\nContent-Length: 2\r\n\r\nhi" + whole, "HTTP/1.1 204 No Content\r\n\r\n", "HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nhi", "HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n", "HTTP/1.1 307 x\r\nLocation: /next\r\nContent-Length: 0\r\n\r\n",
		ok + "A: b\r\n c\r\nContent-Length: 0\r\n\r\n", ok + "A : b\r\n\r\n", ok + "A: \x01\r\nContent-Length: 0\r\n\r\n", ok + "a: 1\r\nA: 2\r\ncontent-length: 0\r\n\r\n", ok + strings.Repeat("A: b\r\n", 60_000) + "\r\n",
		ok + "Content-Encoding: gzip\r\nContent-Length: " + fmt.Sprint(packed.Len()) + "\r\n\r\n" + packed.String(), ok + "Content-Encoding: gzip\r\nContent-Length: 2\r\n\r\nhi", "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n\r\n",
	} {
		for method := range uint8(3) {
			f.Add([]byte(wire), method)
		}
	}
	s := newRawServer(f)
	f.Fuzz(func(t *testing.T, wire []byte, method uint8) {
		s.response.Store(&wire)
		asking := []string{http.MethodPost, http.MethodGet, http.MethodHead}[method%3]
		want := s.request(t, &http.Client{Transport: &http.Transport{MaxResponseHeaderBytes: 256 << 10, DisableKeepAlives: true}}, asking, "/foreign")
		// Expected differences: egress rejects unrequested content encodings and protocol upgrades.
		own := want.header["Content-Encoding"] != nil || want.status == http.StatusSwitchingProtocols

		client := open(t, egress.Options{Policy: loopback}).Client("acme")
		if asking != http.MethodPost { // a POST would fail if the server closed the pooled connection just then
			s.request(t, client, http.MethodGet, "/before")
		}
		s.requests.Store(0)
		got := s.request(t, client, asking, "/foreign")
		if !own && (got.status != want.status || got.failed != want.failed || !reflect.DeepEqual(got.header, want.header) ||
			!got.failed && (got.body != want.body || !reflect.DeepEqual(got.trailer, want.trailer))) {
			t.Errorf("%s answered with %.300q: %.300v, and net/http has %.300v", asking, wire, got, want)
		}
		if asked := s.requests.Load(); asking == http.MethodPost && asked > 1 {
			t.Errorf("a POST was sent %d times", asked)
		}
		for _, path := range []string{"/one", "/two"} {
			if next := s.request(t, client, http.MethodGet, path); next.body != path {
				t.Fatalf("after %s was answered with %.300q, %s is answered with %.300v", asking, wire, path, next)
			}
		}
	})
}

// If the server closes a connection as a request arrives, a POST is not sent again, because it may have run.
func TestClient_DoesNotResendPOSTAfterClose(t *testing.T) {
	s := newRawServer(t)
	s.response.Store(&[]byte{})
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		client := open(t, egress.Options{Policy: loopback}).Client("")
		for range 20 {
			if first := s.request(t, client, http.MethodGet, "/first"); first.body != "/first" {
				t.Fatalf("%+v", first)
			}
			s.requests.Store(0)
			if closed := s.request(t, client, method, "/foreign"); !closed.failed {
				t.Fatalf("parsed %+v from an empty response", closed)
			}
			if asked := s.requests.Load(); method == http.MethodPost && asked > 1 {
				t.Fatalf("a POST was sent %d times", asked)
			}
		}
	}
}
