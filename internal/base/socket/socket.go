// Package socket makes the small reads and writes of a TCP connection cheaper on Linux.
//
// Package net notifies the Go scheduler of each system call, in case the call blocks. In a process that is mostly idle,
// that wakes the runtime's monitor thread, which then polls every 20 µs until the process is idle again. For a text delta,
// this costs more than the call itself. The sockets of package net never block, so this package omits the notification.
//
// That saves about 5% of a chat's CPU time in a nearly idle process, and about 2% in a saturated one.
//
// The price is that the monitor thread stays asleep, and that thread is also what preempts a goroutine which computes for a
// long time. So these calls can suspend preemption until another system call or a timer wakes the monitor. In a small
// server, that has delayed a request by 360 ms.
package socket

import "net"

// Listener applies [Wrap] to the connections that it accepts.
type Listener struct{ net.Listener }

// Accept implements [net.Listener].
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Wrap(conn), nil
}
