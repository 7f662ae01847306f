//go:build unix

package httppool

import (
	"errors"
	"net"
	"syscall"
)

// isSilent reports whether a connection is open and has nothing to read. It does not block.
func isSilent(c net.Conn) bool {
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return isSilent(c.NetConn())
	case syscall.Conn:
		raw, err := c.SyscallConn()
		if err != nil {
			return false
		}
		var peeked error
		err = raw.Control(func(socket uintptr) {
			_, _, peeked = syscall.Recvfrom(int(socket), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		})
		return err == nil && (errors.Is(peeked, syscall.EAGAIN) || errors.Is(peeked, syscall.EINTR))
	default:
		return true
	}
}
