package egress

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/panics"
)

// Identity is a TLS client certificate with a private connection pool. A connection that presented the certificate
// serves only the clients that [Identity.Client] has returned. It is safe for concurrent use.
type Identity struct {
	egress *Egress
	load   func(context.Context) (*tls.Certificate, error)
	ctx    context.Context
	cancel context.CancelFunc

	mu sync.Mutex
	// shared is the route that the latest request would have used without a client certificate. private is the route
	// that the request used instead, with the same policy and a separate connection pool. When a policy change replaces
	// shared, routeFor replaces private too.
	shared, private *route
}

// NewIdentity returns an Identity that calls load whenever a server requests a certificate.
// It stays open until it or the Egress is closed.
func (e *Egress) NewIdentity(load func(context.Context) (*tls.Certificate, error)) *Identity {
	id := &Identity{egress: e, load: load}
	id.ctx, id.cancel = context.WithCancel(context.Background())
	e.identities.Store(id, nil)
	return id
}

// Client returns a client that applies the same policy as base, and presents the Identity's certificate to servers. It
// panics unless base was returned by an [Egress].
func (id *Identity) Client(base *http.Client) *http.Client {
	transport := *base.Transport.(*guard)
	// Use the Identity's connections, and turn off TLS session resumption. A resumed session keeps the client
	// certificate of its first handshake, so the server would still see the old certificate after a rotation.
	transport.identity = id
	transport.sessions = nil
	return &http.Client{Transport: &transport}
}

// Close closes the Identity's connections. Requests in flight may fail, and all later requests fail.
func (id *Identity) Close() {
	id.cancel()
	id.egress.identities.Delete(id)
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.private != nil {
		id.private.transport.CloseIdleConnections()
	}
}

// routeFor returns a route with the same policy as the given one and with this Identity's own connections. It
// returns nil after Close.
func (id *Identity) routeFor(shared *route) *route {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.ctx.Err() != nil {
		return nil
	}
	if id.shared != shared {
		if id.private != nil {
			id.private.transport.CloseIdleConnections()
		}
		id.shared = shared
		id.private = id.egress.newRoute(shared.checker, id)
	}
	return id.private
}

func (id *Identity) configure(t *http.Transport) {
	t.TLSClientConfig.GetClientCertificate = func(request *tls.CertificateRequestInfo) (_ *tls.Certificate, err error) {
		defer panics.Recover(id.egress.options.Logger, &err) // net/http runs the handshake on its own goroutine
		return id.load(request.Context())
	}
	// Make each connection close when the Identity is closed. Calling CloseIdleConnections at that point would not be
	// enough: an HTTP/2 connection whose last request was just cancelled does not count as idle yet, and would stay
	// open.
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &ownedConn{Conn: conn, release: context.AfterFunc(id.ctx, func() { _ = conn.Close() })}, nil
	}
}

// ownedConn is a connection that closes with its Identity.
type ownedConn struct {
	net.Conn
	release func() bool
}

// NetConn returns the underlying connection.
func (c *ownedConn) NetConn() net.Conn { return c.Conn }

// Close implements [net.Conn].
func (c *ownedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
