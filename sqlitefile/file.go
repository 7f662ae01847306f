package sqlitefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

// mode lets the user of the process alone read and write.
const mode fs.FileMode = 0o600

// prepare makes the database's file before the driver does, because the driver
// would make it readable to others, and refuses what is not a file of one's own.
// The driver gives the files beside it the mode of the file itself.
func (u use) prepare(path string) error {
	if err := u.private(path); errors.Is(err, fs.ErrNotExist) {
		if err := u.create(path); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	for _, beside := range []string{"-wal", "-shm", "-journal"} {
		if err := u.private(path + beside); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (u use) create(path string) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	switch {
	case errors.Is(err, fs.ErrExist):
		return u.private(path) // another process made it meanwhile
	case errors.Is(err, fs.ErrNotExist):
		return u.unusable(path, "its directory does not exist", err)
	case err != nil:
		return u.unusable(path, "it cannot be created", err)
	}
	if err := file.Close(); err != nil {
		return u.unusable(path, "it cannot be created", err)
	}
	if err := sqliteconn.SyncDirectory(filepath.Dir(path)); err != nil {
		return u.unusable(path, "its directory cannot be written", err)
	}
	return nil
}

// private finds that a path is a regular file, and closes it to others. A file
// that does not exist is fs.ErrNotExist.
func (u use) private(path string) error {
	found, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil:
		return u.unusable(path, "its file status cannot be read", err)
	case found.Mode()&fs.ModeSymlink != 0:
		return u.unusable(path, "it is a symbolic link; specify the file itself", nil)
	case found.IsDir():
		return u.unusable(path, "it is a directory; specify a file", nil)
	case !found.Mode().IsRegular():
		return u.unusable(path, "it is not a regular file", nil)
	case found.Mode().Perm()&^mode == 0:
		return nil
	}
	if err := os.Chmod(path, mode); err != nil {
		return u.unusable(path, "other users can read it, and its permissions cannot be changed", err)
	}
	return nil
}

// use is what a file is for, as a sentence names it: "the token store".
type use string

// unusable is a file that cannot be used so.
func (u use) unusable(path, why string, cause error) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s cannot be used as %s: %s", path, u, why), cause)
}
