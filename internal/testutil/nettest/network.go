package nettest

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
)

// Network is an in-memory TCP network. Unlike a socket, it lets time advance in a
// testing/synctest bubble while a goroutine waits for it. It never opens a real socket.
// The zero value is an empty network.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	ports     uint16 // number of ports assigned
	dialed    []*Conn
	// clientPorts counts dials, so that a server can tell connections apart by their remote address.
	clientPorts uint16
}

type networkTB struct {
	testing.TB
	network *Network
}

// WithNetwork returns a TB that carries n. The mcptest servers that are given it listen on n.
func WithNetwork(tb testing.TB, n *Network) testing.TB { return networkTB{tb, n} }

// NetworkOf returns the network of a TB from [WithNetwork], or nil. It calls no method of tb,
// because programs may pass mcptest a TB that implements only a few.
func NetworkOf(tb testing.TB) *Network {
	carrier, _ := tb.(networkTB)
	return carrier.network
}

// Listen listens on an IP address and port. Port 0 selects a port that has not been used.
func (n *Network) Listen(address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.Port() == 0 {
		n.ports++
		at = netip.AddrPortFrom(at.Addr(), 10000+n.ports)
	}
	if n.listeners[at] != nil {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	if n.listeners == nil {
		n.listeners = map[netip.AddrPort]*listener{}
	}
	l := &listener{network: n, address: at, incoming: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[at] = l
	return l, nil
}

// Dial connects to a listener. If there is none at address, the error is ECONNREFUSED.
func (n *Network) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	l := n.listeners[at]
	n.clientPorts++
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(n.clientPorts)}
	n.mu.Unlock()
	if l == nil {
		return nil, opError("dial", syscall.ECONNREFUSED)
	}
	client, server := newConnPair(from, l.Addr())
	select {
	case l.incoming <- server:
		n.mu.Lock()
		defer n.mu.Unlock()
		n.dialed = append(n.dialed, client)
		return client, nil
	case <-l.closed:
		return nil, opError("dial", syscall.ECONNREFUSED)
	case <-ctx.Done():
		return nil, opError("dial", ctx.Err())
	}
}

// OpenConnections returns the number of connections that their client has not closed.
func (n *Network) OpenConnections() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dialed = slices.DeleteFunc(n.dialed, func(c *Conn) bool {
		c.changed.L.Lock()
		defer c.changed.L.Unlock()
		return c.closed
	})
	return len(n.dialed)
}

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }

type listener struct {
	network  *Network
	address  netip.AddrPort
	incoming chan net.Conn
	closed   chan struct{}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.closed:
		return nil, opError("accept", net.ErrClosed)
	}
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.address] == l {
		delete(l.network.listeners, l.address)
		close(l.closed)
	}
	return nil
}
