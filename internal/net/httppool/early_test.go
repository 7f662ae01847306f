package httppool

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// upload returns the status and the body of the response, as in "200 OK: done".
func upload(pool *Transport, url string, body []byte) (string, error) {
	response, err := (&http.Client{Transport: pool}).Post(url, "text/plain", bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.Status + ": " + string(text), err
}

// lateReader is a connection whose reader is scheduled after its writer.
type lateReader struct {
	net.Conn
	received io.Reader
}

func (c lateReader) Read(p []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return c.received.Read(p)
}

func TestTransport_PrefersEarlyResponseToFailedWrite(t *testing.T) {
	for response, want := range map[string]string{
		"HTTP/1.1 413 Too Large\r\nContent-Length: 4\r\n\r\n4 MB": "413 Too Large: 4 MB",
		"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n":  "401 Unauthorized: ",
		"": "",
	} {
		testenv.Bubble(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				http.ReadRequest(bufio.NewReader(server))
			}()
			pool := New(&http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
				return lateReader{client, strings.NewReader(response)}, nil
			}})
			start := time.Now()
			got, err := upload(pool, "http://127.0.0.1/", make([]byte, 64<<10))
			if got != want || (err != nil) != (want == "") || time.Since(start) >= earlyResponseTimeout {
				t.Errorf("got %q, %v after %v; want %q", got, err, time.Since(start), want)
			}
		})
	}
}

func TestConn_OtherFailedWritesDoNotWait(t *testing.T) {
	for name, test := range map[string]struct {
		acquired   bool
		sent, size int64
	}{
		"a handshake":             {false, 500, 500},
		"a request's first bytes": {true, 0, 4096},
		"an alert":                {true, 500, 31},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			client, server := net.Pipe()
			server.Close()
			c := &conn{Conn: client, pool: &Transport{}, drained: make(chan struct{}, 1)}
			c.written.Store(1000)
			if test.acquired {
				c.acquire(false)
			}
			c.written.Add(test.sent)
			start := time.Now()
			if _, err := c.Write(make([]byte, test.size)); err == nil || time.Since(start) > 0 {
				t.Errorf("%s: got %v after %v", name, err, time.Since(start))
			}
		})
	}
}

func TestTransport_ReturnsEarlyResponseOverTLS(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems may discard received data when a connection is reset")
	}
	body := make([]byte, 8<<20)
	for _, http2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "0")
			w.WriteHeader(http.StatusUnauthorized)
			control := http.NewResponseController(w)
			control.Flush()
			if socket, _, err := control.Hijack(); err == nil { // over HTTP/2, the server resets the stream instead
				socket.Close()
			}
		}))
		server.EnableHTTP2 = http2
		pool := startTLS(t, server)
		for range 5 {
			if got, err := upload(pool, server.URL, body); got != "401 Unauthorized: " {
				t.Errorf("HTTP/2 %t: got %q, %v", http2, got, err)
			}
		}
	}
}
