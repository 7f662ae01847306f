package syscallfilter

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// MemoryFile returns an anonymous file from which bwrap can read a filter or other data.
func MemoryFile(content []byte) (*os.File, error) {
	descriptor, err := unix.MemfdCreate("bwrap", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(descriptor), "bwrap")
	if _, err := file.WriteAt(content, 0); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
