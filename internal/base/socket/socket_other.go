//go:build !linux || race

package socket

import "net"

// Wrap returns the connection unchanged. It also does so under the race detector, which learns from package syscall that
// a read follows a write. Without that, it would report races between a client and a server in one process.
func Wrap(conn net.Conn) net.Conn { return conn }
