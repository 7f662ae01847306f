package httppool

import "net"

// AdjustDialer changes each new dialer. A test binary may replace it before its first test starts, to restrict the
// sockets that package egress opens, independently of its policy.
var AdjustDialer = func(*net.Dialer) {}
