// Package dialhook lets this module's tests restrict the sockets that package egress opens, independently of its policy.
package dialhook

import "net"

// Adjust changes each new dialer. A test binary may replace it before its first test starts.
var Adjust = func(*net.Dialer) {}
