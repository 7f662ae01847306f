package auditfeed

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

// maxFragment limits how much of a file's end is read to find an unfinished line.
const maxFragment = 64 << 10

// File appends lines to a file that other processes may append to as well. It opens the file on first use, and again
// whenever its path no longer names it. It is safe for concurrent use.
type File struct {
	Path string
	// reopened is the file that the next write switches to, or nil.
	reopened atomic.Pointer[os.File]

	mu   sync.Mutex
	file *os.File
	// hasFailed is set if the last write failed. mayEndInFragment is set from then, or from opening the file, until a
	// write succeeds.
	hasFailed, mayEndInFragment bool
}

// Reopen opens the path for the following writes, as after the file has been renamed. If that fails, the previous file
// stays in use while the path names it. It does not wait for a write that is blocked.
func (f *File) Reopen() error {
	// Without O_NONBLOCK, opening a named pipe would wait for its reader.
	opened, err := os.OpenFile(f.Path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return err
	}
	if unused := f.reopened.Swap(opened); unused != nil {
		_ = unused.Close()
	}
	return nil
}

// useReopened switches to the file that Reopen has opened, if any. The caller holds mu.
func (f *File) useReopened() {
	opened := f.reopened.Swap(nil)
	if opened == nil {
		return
	}
	if f.file != nil {
		// A call may be about to wait for a line in the old file. The next Sync covers only the new one.
		_ = syncOutput(f.file)
		_ = f.file.Close()
	}
	f.file = opened
	f.mayEndInFragment = true
}

// Write appends whole lines. After an error, the count excludes a line that was written only in part, as on a full disk.
// The caller must then repeat that line. Write completes it if it is still at the end of the file, and otherwise writes
// it again on a line of its own.
func (f *File) Write(lines []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.useReopened()
	// The file may have been rotated or deleted without a signal, and no reader would find further lines in it. After a failure,
	// the descriptor itself may be broken, as on a network file system.
	if isAtPath := f.isAtPath(); !isAtPath || f.hasFailed {
		if err := f.Reopen(); err != nil && !isAtPath {
			return 0, err
		}
		f.useReopened()
	}
	f.hasFailed = true
	present := 0
	if f.mayEndInFragment {
		fragment := f.fragment()
		if bytes.HasPrefix(lines, fragment) {
			present = len(fragment)
		} else if _, err := f.file.WriteString("\n"); err != nil {
			return 0, err
		}
	}
	written, err := f.file.Write(lines[present:])
	f.hasFailed = err != nil
	f.mayEndInFragment = err != nil
	if err != nil {
		return bytes.LastIndexByte(lines[:present+written], '\n') + 1, err
	}
	return len(lines), nil
}

// isAtPath reports whether a file is open, and the path still names it. The caller holds mu.
func (f *File) isAtPath() bool {
	if f.file == nil {
		return false
	}
	opened, err := f.file.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(f.Path)
	return err == nil && os.SameFile(opened, named)
}

// fragment returns the bytes after the file's last line break. It returns none if the file cannot be read.
func (f *File) fragment() []byte {
	info, err := f.file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	reader, err := os.Open(f.Path)
	if err != nil {
		return nil
	}
	defer func() { _ = reader.Close() }()
	end := make([]byte, min(info.Size(), maxFragment))
	if _, err := reader.ReadAt(end, info.Size()-int64(len(end))); err != nil {
		return nil
	}
	return end[bytes.LastIndexByte(end, '\n')+1:]
}

// Sync waits until the written lines are on disk.
func (f *File) Sync() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		return nil
	}
	return syncOutput(f.file)
}

// Close closes the file. It does nothing if f is nil, or if a write is blocked, because the process is about to exit.
func (f *File) Close() {
	if f == nil || !f.mu.TryLock() {
		return
	}
	defer f.mu.Unlock()
	f.useReopened()
	if f.file != nil {
		_ = f.file.Close()
	}
}

// syncOutput calls the Sync method of out, if it has one. A pipe or a terminal has that method but does not support it.
func syncOutput(out io.Writer) error {
	if file, ok := out.(interface{ Stat() (fs.FileInfo, error) }); ok {
		if info, err := file.Stat(); err == nil && !info.Mode().IsRegular() {
			return nil
		}
	}
	syncer, ok := out.(interface{ Sync() error })
	if !ok {
		return nil
	}
	if err := syncer.Sync(); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}
