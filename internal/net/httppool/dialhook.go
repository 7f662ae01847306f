package httppool

import "net"

// This file lets this module's tests restrict the sockets that package egress opens, independently of its policy.

// AdjustDialer changes each new dialer. A test binary may replace it before its first test starts.
var AdjustDialer = func(*net.Dialer) {}
