//go:build !unix

package httppool

import "net"

// isSilent relies on net/http's reader to notice a closed connection.
func isSilent(net.Conn) bool { return true }
