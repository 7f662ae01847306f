package nettest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"syscall"
)

// Confine makes a dialer unable to connect to anything but an unprivileged loopback port, and keeps its name lookups in
// the process. The dialer's own check runs first. A test that expects 10.0.0.1 to be denied therefore fails with
// "connection refused" if that check is broken, and sends no packet.
func Confine(dialer *net.Dialer) {
	check := dialer.Control
	dialer.Control = func(network, address string, conn syscall.RawConn) error {
		if check != nil {
			if err := check(network, address, conn); err != nil {
				return err
			}
		}
		if destination, err := netip.ParseAddrPort(address); err != nil || !destination.Addr().IsLoopback() || destination.Port() < 1024 {
			return syscall.ECONNREFUSED
		}
		return nil
	}
	if dialer.Resolver == nil {
		dialer.Resolver = &net.Resolver{PreferGo: true, Dial: dialEmptyNameServer}
	}
}

// dialEmptyNameServer returns a connection on which one DNS query gets "no such host".
func dialEmptyNameServer(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer func() { _ = server.Close() }()
		size := make([]byte, 2)
		if _, err := io.ReadFull(server, size); err != nil {
			return
		}
		message := make([]byte, binary.BigEndian.Uint16(size))
		if _, err := io.ReadFull(server, message); err != nil {
			return
		}
		message[2] = 0x81 // a response to a recursive query
		message[3] = 0x83 // the code NXDOMAIN
		_, _ = server.Write(append(size, message...))
	}()
	return client, nil
}
