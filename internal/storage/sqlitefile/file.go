package sqlitefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	driver "modernc.org/sqlite"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/privatefile"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

const privateMode fs.FileMode = 0o600

// prepare creates the database file before the driver does, because the driver would let other users read it.
// It rejects anything but regular files. The driver gives the -wal and -shm files the database's mode.
func (n storeName) prepare(path string) error {
	if err := n.makePrivate(path, privatefile.Restrict); errors.Is(err, fs.ErrNotExist) {
		if err := n.create(path); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	return n.makeLogsPrivate(path)
}

// makeLogsPrivate applies makePrivate to the files that SQLite keeps beside a database. On Windows, they get the database's
// permissions instead, because each account that shares the database must be able to open them.
func (n storeName) makeLogsPrivate(path string) error {
	for _, suffix := range []string{"-wal", "-shm", "-journal"} {
		restrict := func(log string) error { return privatefile.RestrictLike(log, path) }
		if err := n.makePrivate(path+suffix, restrict); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (n storeName) create(path string) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, privateMode)
	switch {
	case errors.Is(err, fs.ErrExist):
		return n.makePrivate(path, privatefile.Restrict) // another process created it concurrently
	case errors.Is(err, fs.ErrNotExist):
		return n.unusable(path, "its directory does not exist", err)
	case err != nil:
		return n.failed(path, "it cannot be created", err)
	}
	if err := errors.Join(file.Close(), privatefile.Restrict(path)); err != nil {
		return n.failed(path, "it cannot be created", err)
	}
	if err := sqliteconn.SyncDirectory(filepath.Dir(path)); err != nil {
		return n.failed(path, "its directory cannot be written", err)
	}
	return nil
}

// makePrivate verifies that path is a regular file, and removes other users' access. On Windows, restrict does that.
// It returns fs.ErrNotExist for a missing file.
func (n storeName) makePrivate(path string, restrict func(path string) error) error {
	found, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil:
		return n.failed(path, "its file status cannot be read", err)
	case found.Mode()&fs.ModeSymlink != 0:
		return n.unusable(path, "it is a symbolic link; specify the file itself", nil)
	case found.IsDir():
		return n.unusable(path, "it is a directory; specify a file", nil)
	case !found.Mode().IsRegular():
		return n.unusable(path, "it is not a regular file", nil)
	case runtime.GOOS == "windows":
		err = restrict(path)
	case found.Mode().Perm()&^privateMode != 0:
		err = os.Chmod(path, privateMode)
	}
	if err != nil {
		return n.failed(path, "other users can read it, and its permissions cannot be changed", err)
	}
	return nil
}

// storeName names a store in error messages, for example "the token store".
type storeName string

// failed is like unusable, for a step that can fail for many reasons. It adds the reason that SQLite or the operating
// system gave.
func (n storeName) failed(path, what string, cause error) error {
	if fromDriver, ok := errors.AsType[*driver.Error](cause); ok {
		what += ": " + fromDriver.Error()
	} else if fromSystem, ok := errors.AsType[*fs.PathError](cause); ok {
		what += ": " + fromSystem.Err.Error()
	}
	return n.unusable(path, what, cause)
}

func (n storeName) unusable(path, why string, cause error) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s cannot be used as %s: %s", path, n, why), cause)
}
