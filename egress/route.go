package egress

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"github.com/psych-systems/psych-go/internal/net/httppool"
)

const (
	dialTimeout = 10 * time.Second // includes the DNS lookup
	tlsTimeout  = 10 * time.Second
	idleTimeout = 90 * time.Second
	// maxIdlePerHost limits the idle connections that a route keeps to one host. It is high so that many concurrent
	// callers do not keep opening new connections.
	maxIdlePerHost = 256
	// maxHeaderBytes limits the size of a response header.
	maxHeaderBytes = 256 << 10
	// pingAfter and pingTimeout detect dead HTTP/2 connections, on which an idle stream would otherwise wait
	// forever.
	pingAfter   = 30 * time.Second
	pingTimeout = 15 * time.Second
)

// checker decides which destinations are allowed. A route uses the same checker for every request and dial.
type checker interface {
	// checkOrigin returns failure.EgressDenied if the origin is blocked. It does no DNS lookup.
	checkOrigin(origin) error
	// blockReason returns "" for an allowed address. Otherwise it returns a phrase that completes the sentence
	// "ADDRESS is ...".
	blockReason(netip.Addr) string
}

// route pairs a destination policy (a checker) with a pool of connections that were dialed under that policy.
// A connection never serves a request under another policy.
type route struct {
	checker   checker
	transport *httppool.Transport
}

// newRoute returns a route with an empty connection pool, whose every dial is checked against policy. If id is not nil,
// the connections present its TLS client certificate.
func (e *Egress) newRoute(policy checker, id *Identity) *route {
	dialer := &net.Dialer{Timeout: dialTimeout, Resolver: e.options.Resolver, Control: guardSocket(policy)}
	httppool.AdjustDialer(dialer)
	dial := dialer.DialContext
	if custom := e.options.Dial; custom != nil {
		dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if err := guardSocket(policy)(network, address, nil); err != nil {
				return nil, &net.OpError{Op: "dial", Net: network, Err: err}
			}
			return custom(ctx, network, address)
		}
	}
	if e.proxy != nil {
		dial = (&proxyDialer{proxySettings: e.proxy, policy: policy, direct: dialer, roots: e.options.RootCAs}).dial
	}
	base := &http.Transport{
		// If net/http handled the proxy, it would pass host names to it, and the addresses that they resolve to could
		// not be checked. So Proxy stays nil, and proxyDialer opens the tunnels instead.
		Proxy:                  nil,
		DialContext:            dial,
		TLSClientConfig:        &tls.Config{RootCAs: e.options.RootCAs, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:    tlsTimeout,
		MaxIdleConnsPerHost:    maxIdlePerHost,
		IdleConnTimeout:        idleTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes,
		ForceAttemptHTTP2:      true,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
	if id != nil {
		id.configure(base)
	}
	return &route{checker: policy, transport: httppool.New(base)}
}

// guardSocket returns a net.Dialer Control function that checks the address just before connecting.
func guardSocket(policy checker) func(network, address string, _ syscall.RawConn) error {
	return func(_, address string, _ syscall.RawConn) error {
		destination, err := netip.ParseAddrPort(address)
		if err != nil {
			return denied(err, "cannot dial an invalid address")
		}
		return checkAddress(policy, destination.Addr())
	}
}

func checkAddress(policy checker, address netip.Addr) error {
	if reason := policy.blockReason(address); reason != "" {
		return &blockedAddressError{address: plain(address), reason: reason}
	}
	return nil
}

// blockedAddressError reports an address that the policy did not allow to be dialed.
type blockedAddressError struct {
	address netip.Addr
	reason  string
}

func (e *blockedAddressError) Error() string { return e.address.String() + " is " + e.reason }
