package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// pipeHasContent reports whether a pipe holds unread bytes.
func pipeHasContent(pipe *os.File) bool {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return false
	}
	var unread uint32
	err = raw.Control(func(fd uintptr) {
		unread, _ = unix.IoctlGetUint32(int(fd), unix.TIOCINQ) // also known as FIONREAD; an error leaves 0
	})
	return err == nil && unread > 0
}
