package testenv

import (
	"net"
	"net/netip"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// ReservePort returns an unused address on host. Connections to it are refused unless
// the test listens there with SO_REUSEADDR, which Go and Node.js set by default.
//
// On Linux the kernel assigns the port to no other socket until the test ends. A server can
// therefore start late or restart, and its clients never reach another test's server.
func ReservePort(tb testing.TB, host string) netip.AddrPort {
	tb.Helper()
	resolved, err := net.ResolveIPAddr("ip", host)
	testfail.On(tb, err)
	ip, _ := netip.AddrFromSlice(resolved.IP)
	ip = ip.Unmap().WithZone(resolved.Zone)
	port, err := reserve(tb, ip)
	if err != nil {
		tb.Fatalf("cannot reserve a port on %s: %v", host, err)
	}
	return netip.AddrPortFrom(ip, port)
}

// LoopbackAddress reserves an address on 127.0.0.1.
func LoopbackAddress(tb testing.TB) string {
	tb.Helper()
	return ReservePort(tb, "127.0.0.1").String()
}
