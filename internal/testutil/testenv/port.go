package testenv

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// ReservePort returns an unused address on host. Connections to it are refused unless
// the test listens there with SO_REUSEADDR, which Go and Node.js set by default.
//
// On Linux the kernel assigns the port to no other socket until the test ends. A server can
// therefore start late or restart, and its clients never reach another test's server.
//
// If the machine does not have the address, the test is [Unavailable].
func ReservePort(tb testing.TB, host string) netip.AddrPort {
	tb.Helper()
	resolved, err := net.ResolveIPAddr("ip", host)
	testfail.On(tb, err)
	ip, _ := netip.AddrFromSlice(resolved.IP)
	ip = ip.Unmap().WithZone(resolved.Zone)
	port, err := reserve(tb, ip)
	skipIfAbsent(tb, host, err)
	if err != nil {
		tb.Fatalf("cannot reserve a port on %s: %v", host, err)
	}
	return netip.AddrPortFrom(ip, port)
}

// Listen listens on a TCP address until the test ends. If the machine does not have the address, the test is [Unavailable].
func Listen(tb testing.TB, address string) net.Listener {
	tb.Helper()
	listener, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", address)
	skipIfAbsent(tb, address, err)
	testfail.On(tb, err)
	tb.Cleanup(func() { _ = listener.Close() })
	return listener
}

// skipIfAbsent examines the error from binding an address. Linux has all of 127.0.0.0/8, but macOS has only 127.0.0.1.
func skipIfAbsent(tb testing.TB, address string, err error) {
	tb.Helper()
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		Unavailable(tb, "this test needs the address "+address+", which this machine does not have")
	}
}

// LoopbackAddress reserves an address on 127.0.0.1.
func LoopbackAddress(tb testing.TB) string {
	tb.Helper()
	return ReservePort(tb, "127.0.0.1").String()
}
