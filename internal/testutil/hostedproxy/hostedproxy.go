// Package hostedproxy imitates the PostgreSQL proxies of Neon and Supabase, which give almost all of their own errors the
// code XX000. Neon's has the severity ERROR, and sends it only to new connections. Supabase's has FATAL, and also sends it
// to open ones.
package hostedproxy

import (
	"context"
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Proxy relays connections to a PostgreSQL server on the loopback interface.
type Proxy struct {
	// URL is the URL of the database behind the proxy.
	URL string
	// failure is the proxy's current error, or nil.
	failure atomic.Pointer[pgproto3.ErrorResponse]
}

// Start starts a proxy for the given database, and stops it when the test ends.
func Start(t testing.TB, databaseURL string) *Proxy {
	address, err := url.Parse(databaseURL)
	testfail.On(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testfail.On(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	server := address.Host
	address.Host = listener.Addr().String()
	address.RawQuery = "sslmode=disable"
	proxy := &Proxy{URL: address.String()}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go proxy.relay(client, server)
		}
	}()
	return proxy
}

// Fail makes the proxy close each connection that is used, and reject new ones with the given error.
func (p *Proxy) Fail(severity, message string) {
	p.failure.Store(&pgproto3.ErrorResponse{Severity: severity, Code: "XX000", Message: message})
}

// Recover ends the failure.
func (p *Proxy) Recover() { p.failure.Store(nil) }

// relay passes data between the client and the server, and closes both connections if the proxy is failing.
func (p *Proxy) relay(client net.Conn, address string) {
	defer func() { _ = client.Close() }()
	server, err := new(net.Dialer).DialContext(context.Background(), "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close() // after a cancel request, the driver waits for this
	}()
	buffer := make([]byte, 64<<10)
	for isStartup := true; ; isStartup = false {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		response := p.failure.Load()
		if response == nil {
			_, _ = server.Write(buffer[:n])
			continue
		}
		if isStartup || response.Severity == "FATAL" {
			encoded, _ := response.Encode(nil)
			_, _ = client.Write(encoded)
		}
		return
	}
}
