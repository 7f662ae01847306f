package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
)

func (s *fixture) dial() *net.TCPConn {
	s.t.Helper()
	connection, err := net.Dial("tcp", strings.TrimPrefix(s.url, "http://"))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = connection.Close() })
	_ = connection.SetDeadline(time.Now().Add(20 * time.Second))
	return connection.(*net.TCPConn)
}

// A request that does not arrive completely in time is dropped and starts no Run.
func TestServer_TimesOutSlowRequest(t *testing.T) {
	// Listen needs a real socket. The timeout outlasts a pause of the process, so the server reads what was sent.
	httpapi.SetTimeouts(t, 5*time.Second)
	s := newFixture(t)
	const head = "POST /v1/runs HTTP/1.1\r\nHost: psych\r\nAuthorization: Bearer ann\r\nContent-Type: application/json\r\n"
	body := `{"spec":"support","input":"find"}`
	var reading sync.WaitGroup
	for name, test := range map[string]struct{ sent, told string }{
		"in its header": {head, ""},
		"in its body":   {fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(body), body[:len(body)-1]), "is incomplete"},
		"in a chunk":    {head + "Transfer-Encoding: chunked\r\n\r\n2\r\n{", "is incomplete"},
	} {
		connection := s.dial()
		if _, err := io.WriteString(connection, test.sent); err != nil {
			t.Fatal(err)
		}
		reading.Go(func() {
			got, err := io.ReadAll(connection)
			if err != nil || !strings.Contains(string(got), test.told) || test.told == "" && len(got) > 0 {
				t.Errorf("a request that stalls %s got %q, %v", name, got, err)
			}
		})
	}
	reading.Wait()
	if list := s.do("root", "GET", "/v1/runs", nil); list.Get("runs.#").Int() != 0 {
		t.Errorf("a Run was started: %s", list.Raw)
	}
}

// A client that does not read its stream is disconnected, which frees its stream slot.
func TestServer_DisconnectsSlowReader(t *testing.T) {
	httpapi.SetMaxStreams(t, 1)
	const timeout = time.Second
	httpapi.SetTimeouts(t, timeout)
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t)
		large := strings.Repeat("x", 1<<20) // more than the connection buffers
		s.server.SetTools(mcptest.Tool{
			Name: "find", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text(large) },
		})
		id := s.start("ann", "find")
		s.awaitStatus("ann", id, "completed")
		slow, err := nettest.Dialer(t)(t.Context(), "tcp", strings.TrimPrefix(s.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer slow.Close()
		fmt.Fprintf(slow, "GET /v1/runs/%s/records HTTP/1.1\r\nHost: psych\r\nAuthorization: Bearer ann\r\nAccept: text/event-stream\r\n\r\n", id)
		if _, err := io.ReadFull(slow, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(timeout / 2)
		second := func() int {
			return s.do("ann", "GET", "/v1/runs/"+id+"/records?after=1000", nil, func(r *http.Request) { r.Header.Set("Accept", "text/event-stream") }).status
		}
		if status := second(); status != http.StatusTooManyRequests {
			t.Errorf("a second stream got %d", status)
		}
		time.Sleep(timeout)
		if status := second(); status != http.StatusOK {
			t.Errorf("a second stream got %d after the slow reader's timeout", status)
		}
	})
}
