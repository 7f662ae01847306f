//go:build unix

package terminal

import (
	"errors"

	"golang.org/x/sys/unix"
)

// discardInput reads a terminal until no input is pending. The ioctl that does this differs between systems.
func discardInput(fd int) {
	for buffer := make([]byte, 1024); ; {
		var readable unix.FdSet
		readable.Set(fd)
		n, err := unix.Select(fd+1, &readable, nil, nil, &unix.Timeval{})
		if n > 0 {
			n, err = unix.Read(fd, buffer)
		}
		if n <= 0 && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
