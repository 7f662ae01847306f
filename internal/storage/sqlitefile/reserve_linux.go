package sqlitefile

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// A new reserve has maxSize bytes or 1/diskShare of the disk, whichever is less.
	maxSize   = 64 << 20
	diskShare = 8
	// minStep is the smallest allocation that is attempted.
	minStep = 4 << 10
	// blockSize is the unit of [unix.Stat_t.Blocks].
	blockSize = 512
)

// CreateReserve allocates the file that reserves disk space next to a database. If the file exists, Create
// reallocates any space that was released, without changing the file's size.
func CreateReserve(database string) error {
	file, err := os.OpenFile(database+ReserveSuffix, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if size == 0 {
		var disk unix.Statfs_t
		if err := unix.Fstatfs(int(file.Fd()), &disk); err != nil {
			return err
		}
		size = int64(min(disk.Blocks*uint64(disk.Bsize)/diskShare, maxSize)) //nolint:gosec // G115: both values are small and positive
		if err := file.Truncate(size); err != nil {
			return err
		}
	}
	return allocate(file, size)
}

// BorrowReserve frees the disk space of a database's reserve until Loan.Return is called. It returns false if there
// is no reserve or it cannot be freed.
func BorrowReserve(database string) (Loan, bool) {
	file, err := os.OpenFile(database+ReserveSuffix, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return Loan{}, false
	}
	var stat unix.Stat_t
	if unix.Fstat(int(file.Fd()), &stat) != nil || unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, stat.Size) != nil {
		_ = file.Close()
		return Loan{}, false
	}
	return Loan{Growth: max(stat.Blocks*blockSize-stat.Size/2, 0), Return: func() {
		_ = allocate(file, stat.Size)
		_ = file.Close()
	}}, true
}

// allocate allocates up to size bytes for file, as far as the disk has space. A full disk is not an error.
func allocate(file *os.File, size int64) error {
	for offset, step := int64(0), size; offset < size && step >= minStep; {
		switch err := unix.Fallocate(int(file.Fd()), 0, offset, min(step, size-offset)); {
		case err == nil:
			offset += step
		case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT), errors.Is(err, unix.EINTR):
			step /= 2
		default:
			return err
		}
	}
	return nil
}
