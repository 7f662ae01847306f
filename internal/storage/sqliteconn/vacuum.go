package sqliteconn

import (
	"context"
	"errors"
)

// Vacuum rebuilds a database without its free pages, and empties its write-ahead log. It blocks other writers meanwhile,
// and does not depend on the database's tables.
func Vacuum(ctx context.Context, path string) (err error) {
	db, err := openExisting(path, "rw")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if _, err := db.ExecContext(ctx, Rebuild); err != nil {
		return err
	}
	var blocked bool
	if err := db.QueryRowContext(ctx, TruncateLog).Scan(&blocked, new(int64), new(int64)); err != nil || !blocked {
		return err
	}
	return errors.New("a long read, such as a backup, still uses the old pages; try again when it has finished")
}
