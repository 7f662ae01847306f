// Package sockerr recognizes the errors of sockets on every operating system.
package sockerr

import (
	"errors"
	"syscall"
)

// winsock has the number that Windows uses for each error. No Unix system has errors with these numbers.
var winsock = map[syscall.Errno]syscall.Errno{
	syscall.ENETUNREACH:  10051,
	syscall.ECONNRESET:   10054,
	syscall.ECONNREFUSED: 10061,
	syscall.EHOSTUNREACH: 10065,
}

// Is is like [errors.Is]. On Windows, constants such as [syscall.ECONNREFUSED] exist, but no socket returns them, so Is
// also accepts the equivalent error of that system.
func Is(err error, target syscall.Errno) bool {
	equivalent, known := winsock[target]
	return errors.Is(err, target) || (known && errors.Is(err, equivalent))
}
