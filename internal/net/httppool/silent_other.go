//go:build !unix

package httppool

import "net"

// isSilent always reports true on this platform, which leaves it to net/http's reader to notice a closed
// connection.
func isSilent(net.Conn) bool { return true }
