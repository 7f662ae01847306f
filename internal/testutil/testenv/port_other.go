//go:build !linux

package testenv

import (
	"net"
	"net/netip"
	"testing"
)

// reserve only finds a port that is free now.
func reserve(_ testing.TB, ip netip.Addr) (uint16, error) {
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err != nil {
		return 0, err
	}
	return listener.Addr().(*net.TCPAddr).AddrPort().Port(), listener.Close()
}
