package gateway_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/spec"
)

func TestBody_LastsWhileItKeepsUpTheRate(t *testing.T) {
	const ping, seconds = `{"jsonrpc":"2.0","id":1,"method":"ping"}`, 60
	for name, test := range map[string]struct {
		rate, status int
		shutsDown    bool
	}{
		"slow":          {rate: 20 << 10, status: http.StatusOK},
		"too slow":      {rate: 100, status: http.StatusRequestTimeout},
		"in a shutdown": {rate: 20 << 10, shutsDown: true, status: http.StatusServiceUnavailable},
	} {
		nettest.Virtual(t, func(t testing.TB) {
			s := newFixture(t, nil)
			specs := func() map[string]spec.Version { return map[string]spec.Version{"support": s.version} }
			door := httpapi.New(httpapi.Options{Runtime: s.runtime, Access: callers, Specs: specs})
			handler := gateway.New(gateway.Options{Runtime: s.runtime, Specs: specs, Door: door})
			server := nettest.NewServer(t, handler, func(server *http.Server) { server.ReadTimeout = 2 * time.Second })
			defer server.Close()
			if test.shutsDown {
				handler.EndListening()
			}
			connection, err := nettest.Dialer(t)(t.Context(), "tcp", strings.TrimPrefix(server.URL, "http://"))
			testfail.On(t, err)
			defer connection.Close()
			fmt.Fprintf(connection, "POST /mcp/support HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer token-of-ann\r\n"+
				"Content-Type: application/json\r\nAccept: */*\r\nContent-Length: %d\r\n\r\n%s", len(ping)+seconds*test.rate, ping)
			for range seconds {
				time.Sleep(time.Second)
				if _, err := io.WriteString(connection, strings.Repeat(" ", test.rate)); err != nil {
					break // the server has responded
				}
			}
			response, err := http.ReadResponse(bufio.NewReader(connection), nil)
			testfail.On(t, err)
			if response.StatusCode != test.status {
				t.Errorf("%s: got %s, want %d", name, response.Status, test.status)
			}
		})
	}
}
