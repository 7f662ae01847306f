package sqliteconn

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// Vacuum rebuilds a database without its free pages, and empties its write-ahead log. It blocks other writers meanwhile,
// and does not depend on the database's tables.
func Vacuum(ctx context.Context, path string) (err error) {
	db, err := openExisting(path, "rw")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if pragma := TemporaryDirectoryPragma(path); pragma != "" {
		if _, err := db.ExecContext(ctx, "PRAGMA "+pragma); err != nil {
			return err
		}
	}
	if _, err := db.ExecContext(ctx, Rebuild); err != nil {
		return err
	}
	return emptyLog(ctx, db)
}

// emptyLog truncates the write-ahead log.
//
// A rebuild makes the log large, so a process that is serving often starts a checkpoint just then. SQLite waits for readers
// and writers, but fails immediately during another checkpoint. So retry for as long as it would wait for a reader.
func emptyLog(ctx context.Context, db *sql.DB) error {
	const timeout, delay = 10 * time.Second, 50 * time.Millisecond
	for start := time.Now(); time.Since(start) < timeout; {
		var blocked bool
		if err := db.QueryRowContext(ctx, TruncateLog).Scan(&blocked, new(int64), new(int64)); err != nil || !blocked {
			return err
		}
		if err := backoff.Sleep(ctx, delay); err != nil {
			return err
		}
	}
	return errors.New("a long read, such as a backup, still uses the old pages; try again when it has finished")
}

// Statements that remove the copies of a deleted row that remain despite SQLite's secure_delete.
const (
	// TruncateLog empties the write-ahead log. It returns three columns; the first is true if a reader or a
	// writer blocked the truncation.
	TruncateLog = `PRAGMA wal_checkpoint(TRUNCATE)`
	// Rebuild removes the stale copies that moving a row leaves in the unused part of a page. It
	// blocks writers and writes the whole database to the log.
	Rebuild = `VACUUM`
	// CanRebuild selects whether the database is small enough for Rebuild while it is in use:
	// at most 32 MiB without its free pages.
	CanRebuild = `SELECT (page_count - freelist_count) * page_size <= 33554432 FROM pragma_page_count, pragma_freelist_count, pragma_page_size`
)
