package mcptest

import (
	"cmp"
	"net"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// loopback is the default host of every server.
const loopback = "127.0.0.1"

// listenAt listens on a free port of host, or of loopback if host is empty.
func listenAt(tb testing.TB, what, host string) net.Listener {
	tb.Helper()
	host = cmp.Or(host, loopback)
	if nettest.NetworkOf(tb) != nil {
		return listen(tb, what, net.JoinHostPort(host, "0"))
	}
	return listen(tb, what, testenv.ReservePort(tb, host).String())
}

// listen listens on the test's in-memory network if it has one, and otherwise on a socket.
// It retries, because an outgoing connection may be using the port.
func listen(tb testing.TB, what, address string) net.Listener {
	tb.Helper()
	open := func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	if network := nettest.NetworkOf(tb); network != nil {
		open = network.Listen
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		listener, err := open(address)
		if err == nil {
			return listener
		}
		if time.Now().After(deadline) {
			tb.Fatalf("mcptest: the %s cannot listen: %v", what, err)
		}
	}
}
