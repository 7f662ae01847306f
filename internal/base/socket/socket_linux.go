//go:build !race

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// maxRawBytes limits how long a system call can keep its thread from the scheduler. Package net handles larger buffers.
const maxRawBytes = 64 << 10

// Wrap returns a connection that behaves like conn, and has its methods. It returns conn unless that is a [*net.TCPConn].
func Wrap(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	return &rawConn{TCPConn: tcp, raw: raw}
}

// rawConn makes its own system calls. Package net still locks the descriptor, waits for it and enforces the deadlines.
type rawConn struct {
	*net.TCPConn

	raw syscall.RawConn
}

// Read implements [net.Conn].
func (c *rawConn) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxRawBytes {
		return c.TCPConn.Read(p)
	}
	t := &transfer{buffer: p}
	err := c.raw.Read(t.read)
	if err != nil || t.errno != 0 {
		return 0, c.opError("read", err, t.errno)
	}
	if t.done == 0 {
		return 0, io.EOF
	}
	return t.done, nil
}

// Write implements [net.Conn].
func (c *rawConn) Write(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxRawBytes {
		return c.TCPConn.Write(p)
	}
	t := &transfer{buffer: p}
	err := c.raw.Write(t.write)
	if err != nil || t.errno != 0 {
		return t.done, c.opError("write", err, t.errno)
	}
	return t.done, nil
}

// opError returns the error that package net would, for a failed wait or else for a failed system call.
func (c *rawConn) opError(op string, waitErr error, errno syscall.Errno) error {
	if failed, ok := errors.AsType[*net.OpError](waitErr); ok {
		failed.Op = op
	}
	if waitErr != nil {
		return waitErr
	}
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}

// transfer is the state of one Read or Write. Its methods return false if they must be called again once the socket is ready.
type transfer struct {
	buffer []byte
	done   int
	errno  syscall.Errno
}

func (t *transfer) read(fd uintptr) bool {
	t.call(syscall.SYS_READ, fd)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) bool {
	t.call(syscall.SYS_WRITE, fd)
	for t.errno == 0 && t.done < len(t.buffer) {
		t.call(syscall.SYS_WRITE, fd)
	}
	return t.errno != syscall.EAGAIN
}

// call reads or writes the rest of the buffer, which must not be empty.
func (t *transfer) call(trap, fd uintptr) {
	rest := t.buffer[t.done:]
	for {
		n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&rest[0])), uintptr(len(rest))) //nolint:gosec // as in syscall.Read
		if errno == syscall.EINTR {
			continue
		}
		t.errno = errno
		if errno == 0 {
			t.done += int(n)
		}
		return
	}
}
