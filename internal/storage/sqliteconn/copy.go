package sqliteconn

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"github.com/psych-systems/psych-go/internal/base/privatefile"
)

// Copy writes a snapshot of a database to a new file that only its owner can read. It opens the
// source read-only and does not block writers. On failure it removes the new file.
func Copy(ctx context.Context, source, target string) (err error) {
	if target, err = filepath.Abs(target); err != nil { // a relative name could look like a URI
		return err
	}
	file, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, file.Close()); err != nil {
			_ = os.Remove(target)
		}
	}()
	if err := privatefile.Restrict(target); err != nil {
		return err
	}
	db, err := OpenReadOnly(source)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, `VACUUM INTO ?`, target)
	return errors.Join(err, db.Close(), file.Sync())
}

// OpenReadOnly opens an existing database, and cannot change it.
func OpenReadOnly(path string) (*sql.DB, error) { return openExisting(path, "ro") }

// OpenReadWrite opens an existing database, and does not migrate it.
func OpenReadWrite(path string) (*sql.DB, error) { return openExisting(path, "rw") }

// openExisting opens a database without creating or migrating it. The mode is "ro" or "rw".
func openExisting(path, mode string) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	return sql.Open("sqlite", URI(path, "mode="+mode+"&_pragma=busy_timeout(10000)"))
}

// SyncDirectory flushes a directory's entries to disk. It does nothing on Windows, which has no such system
// call.
func SyncDirectory(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	directory, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(directory.Sync(), directory.Close())
}
