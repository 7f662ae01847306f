package mcptest

import (
	"cmp"
	"net"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// loopback is where peers listen that are told nothing else.
const loopback = "127.0.0.1"

// listenAt opens a socket at a free port of a host, "" for loopback.
func listenAt(tb testing.TB, what, host string) net.Listener {
	tb.Helper()
	listener, err := net.Listen("tcp", testenv.ReservePort(tb, cmp.Or(host, loopback)).String())
	if err != nil {
		tb.Fatalf("mcptest: the %s cannot listen: %v", what, err)
	}
	return listener
}
