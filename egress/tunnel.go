package egress

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// ProxyError reports that the proxy did not open a tunnel, so the request was not sent.
// Its text contains no secret.
type ProxyError struct {
	// Status is the HTTP status of the proxy's response to CONNECT, or 0 if it sent no valid response.
	Status int

	destination string
	cause       error
}

// Error implements error.
func (e *ProxyError) Error() string {
	switch e.Status {
	case 0:
		return fmt.Sprintf("cannot connect to %s through egress.proxy: %v", e.destination, e.cause)
	case http.StatusProxyAuthRequired:
		return "the proxy requires authentication (HTTP 407); check the user name and password in egress.proxy"
	}
	return fmt.Sprintf("egress.proxy rejected CONNECT %s with HTTP %d", e.destination, e.Status)
}

// Unwrap returns the network error, if any.
func (e *ProxyError) Unwrap() error { return e.cause }

// proxyDialer opens the connections of one route through a proxy.
type proxyDialer struct {
	*proxySettings
	policy checker
	// direct dials the destinations that bypass the proxy (see [Proxy.NoProxy]), and checks their addresses against the
	// policy. Its Resolver is also used for all other lookups.
	direct *net.Dialer
	roots  *x509.CertPool
}

func (d *proxyDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	destination, err := hostname.Parse(name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	switch {
	case d.bypasses(destination, port):
		return d.direct.DialContext(ctx, network, address)
	case d.resolvesNames && destination.Name != "":
		if err := d.checkName(destination.Name); err != nil {
			return nil, err
		}
		return d.tunnel(ctx, net.JoinHostPort(destination.Name, port))
	case destination.Name == "":
		// The host is an IP address, possibly in a short form such as 127.1. Use its standard form, because Go's
		// resolver would look up the short form in DNS.
		name = destination.String()
	}
	allowed, err := d.resolve(ctx, name)
	if err != nil {
		return nil, err
	}
	return d.dialFirst(ctx, allowed, port)
}

// numericName matches names such as 1.2.3.256, which some resolvers read as addresses.
var numericName = regexp.MustCompile(`(^|\.)(\d+|0x[0-9a-f]*)$`)

// checkName checks a host name whose addresses this process never sees, because the proxy resolves it. It rejects a
// name that is not a valid domain or that a resolver might read as an IP address, and it checks localhost and its
// subdomains as 127.0.0.1.
func (d *proxyDialer) checkName(name string) error {
	if !isDomain(name) || numericName.MatchString(name) {
		return denied(nil, "the host %.80q is neither a domain name nor an IP address in standard notation", name)
	}
	if strings.HasSuffix("."+name, ".localhost") {
		return checkAddress(d.policy, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	return nil
}

// resolve looks up a host and returns those of its addresses that the policy allows, or an error if there are none. It
// puts IPv4 addresses first: the resolver orders them by what this machine can reach, but it is the proxy that
// connects, and the proxy may have no IPv6.
func (d *proxyDialer) resolve(ctx context.Context, name string) ([]netip.Addr, error) {
	found, err := d.direct.Resolver.LookupNetIP(ctx, "ip", name)
	var allowed []netip.Addr
	for _, address := range found {
		if err = checkAddress(d.policy, address); err == nil {
			allowed = append(allowed, plain(address))
		}
	}
	if len(allowed) == 0 {
		return nil, cmp.Or(err, hostname.ErrInvalid)
	}
	slices.SortStableFunc(allowed, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return allowed, nil
}

// minAttemptTime is the minimum timeout for dialing one address. Without it, dividing the dial timeout among
// many addresses could leave too little time for any of them.
const minAttemptTime = 3 * time.Second

// dialFirst tries the addresses in order. If all fail, it returns the first error.
func (d *proxyDialer) dialFirst(ctx context.Context, addresses []netip.Addr, port string) (net.Conn, error) {
	var first error
	for _, address := range addresses {
		attempt, cancel := context.WithTimeout(ctx, max(minAttemptTime, dialTimeout/time.Duration(len(addresses))))
		conn, err := d.dialAddress(attempt, address, port)
		cancel()
		if err == nil {
			return conn, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

func (d *proxyDialer) dialAddress(ctx context.Context, address netip.Addr, port string) (net.Conn, error) {
	destination := net.JoinHostPort(address.String(), port)
	if d.bypasses(host{Addr: address}, port) {
		return d.direct.DialContext(ctx, "tcp", destination)
	}
	return d.tunnel(ctx, destination)
}

// tunnel opens a CONNECT tunnel (RFC 9110 section 9.3.6).
func (d *proxyDialer) tunnel(ctx context.Context, destination string) (net.Conn, error) {
	dialer := &net.Dialer{Resolver: d.direct.Resolver}
	dial := dialer.DialContext
	if d.origin.scheme == "https" {
		dial = (&tls.Dialer{NetDialer: dialer, Config: &tls.Config{RootCAs: d.roots, MinVersion: tls.VersionTLS12}}).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(d.origin.host.String(), d.origin.port))
	if err != nil {
		return nil, &ProxyError{destination: destination, cause: err}
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	status, err := d.connect(conn, destination)
	if !stop() {
		status = 0
		err = ctx.Err()
	}
	if status/100 != 2 {
		_ = conn.Close()
		return nil, &ProxyError{Status: status, destination: destination, cause: err}
	}
	return conn, nil
}

// errProxyResponse is returned instead of the error from parsing a proxy's response. That error would quote what the
// proxy sent, which could include the proxy's password.
var errProxyResponse = errors.New("the proxy sent no valid response to CONNECT")

func (d *proxyDialer) connect(conn net.Conn, destination string) (status int, err error) {
	request := &http.Request{
		Method: http.MethodConnect,
		URL:    &url.URL{Opaque: destination},
		Host:   destination,
		Header: http.Header{},
	}
	if !d.authorization.IsZero() {
		request.Header.Set("Proxy-Authorization", d.authorization.Reveal())
	}
	if err := request.Write(conn); err != nil {
		return 0, err
	}
	// A buffered reader could read past the proxy's response and swallow the first bytes of the tunnel. That does not
	// happen here: in both HTTP and TLS, the server sends nothing until the client has written.
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxHeaderBytes)), request) //nolint:bodyclose // the body is the tunnel
	if err != nil || response.StatusCode == 0 {
		return 0, errProxyResponse
	}
	return response.StatusCode, nil
}
