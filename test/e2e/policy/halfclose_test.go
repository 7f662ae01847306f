package policy_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// The server may notice the closed side at any step of the request, so each attempt may take another path.
func TestStart_HalfClosedClientGetsNoInternalError(t *testing.T) {
	n := newTill(t, false).start(psych.Options{Store: harness.NewStore(t)})
	const body = `{"spec":"agent","input":"Hello"}`
	started := 0
	for range 20 {
		connection := must(net.Dial("tcp", strings.TrimPrefix(n.url, "http://")))(t)
		defer connection.Close()
		fmt.Fprintf(connection, "POST /v1/runs HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ann\r\n"+
			"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		check(t, connection.(*net.TCPConn).CloseWrite())
		switch got := must(http.ReadResponse(bufio.NewReader(connection), nil))(t); got.StatusCode {
		case http.StatusAccepted:
			started++
		case http.StatusServiceUnavailable:
		default:
			t.Errorf("got the status %s", got.Status)
		}
	}
	if started == 0 {
		t.Error("no request has started a Run")
	}
}
