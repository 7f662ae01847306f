package stdio

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// tempPrefix differs from that of older releases, whose directories have no lock and may be in use.
const tempPrefix = "psych-home-"

// errLocked reports that another process, or another server of this one, uses a directory.
var errLocked = errors.New("the temporary home directory is in use")

// tempHome is a temporary directory with a server's home directory and a locked file. The kernel
// releases the lock however the runtime exits. Unlike a process ID, a lock is also meaningful to
// other containers and hosts that share the directory.
type tempHome struct {
	dir  string
	lock *os.File
}

func (h *tempHome) path() string { return filepath.Join(h.dir, "home") }

func newTempHome() (*tempHome, error) {
	for {
		dir, err := os.MkdirTemp("", tempPrefix)
		if err != nil {
			return nil, err
		}
		// Failing to lock is harmless on a file system without locks, because removeAbandonedHomes skips the
		// directories there.
		h, err := lockTempHome(dir)
		switch {
		case errors.Is(err, errLocked), errors.Is(err, fs.ErrNotExist):
			continue // another process took the new directory for an abandoned one
		case h == nil:
			return nil, errors.Join(err, os.Remove(dir))
		}
		if err := os.Mkdir(h.path(), 0o700); err != nil {
			return nil, errors.Join(err, h.remove())
		}
		return h, nil
	}
}

// lockTempHome locks dir. If the file system cannot lock, it returns both a result and an error.
func lockTempHome(dir string) (*tempHome, error) {
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err = tryLock(lock); errors.Is(err, errLocked) || !isLinked(lock) {
		closeFiles(lock)
		return nil, errLocked
	}
	return &tempHome{dir, lock}, err
}

// isLinked reports whether an open file still has its name.
func isLinked(file *os.File) bool {
	opened, err := file.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(file.Name())
	return err == nil && os.SameFile(opened, named)
}

// remove deletes the directory and releases the lock.
func (h *tempHome) remove() error {
	if err := (Directory{Path: h.path()}).Remove(); err != nil {
		return errors.Join(err, h.lock.Close())
	}
	err := os.Remove(h.lock.Name())
	closeFiles(h.lock)
	if err != nil { // Windows does not remove an open file
		_ = os.Remove(h.lock.Name())
	}
	_ = os.Remove(h.dir) // fails if another process has locked it since
	return nil
}

// removeAbandonedHomes deletes this user's temporary home directories whose runtime was killed.
func removeAbandonedHomes() (failures error) {
	entries, _ := os.ReadDir(os.TempDir()) // newTempHome reports an unusable directory
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), tempPrefix) {
			continue
		}
		if info, err := entry.Info(); err != nil || !info.IsDir() || !isOwn(info) {
			continue
		}
		switch h, err := lockTempHome(filepath.Join(os.TempDir(), entry.Name())); {
		case err == nil:
			failures = errors.Join(failures, h.remove())
		case h != nil:
			closeFiles(h.lock)
		}
	}
	return failures
}
