package nettest

import (
	"context"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Endpoint is a TCP relay whose target can change, like the address of a managed database. Open connections stay with
// their server.
type Endpoint struct {
	// URL is the server's URL with the endpoint's address.
	URL string

	target atomic.Pointer[string]
}

// NewEndpoint starts an endpoint on the host of the server at serverURL. It stops when the test ends.
func NewEndpoint(t testing.TB, serverURL string) *Endpoint {
	t.Helper()
	parsed, err := url.Parse(serverURL)
	testfail.On(t, err)
	e := &Endpoint{}
	e.Point(parsed.Host)
	// The test's context ends before its cleanups, which may still need the server.
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	parsed.Host = acceptAll(t, parsed.Hostname(), func(client net.Conn) {
		relayDelayed(ctx, client, *e.target.Load(), func() time.Duration { return 0 })
	})
	t.Cleanup(cancel)
	e.URL = parsed.String()
	return e
}

// Point sends new connections to another host and port.
func (e *Endpoint) Point(address string) { e.target.Store(&address) }
