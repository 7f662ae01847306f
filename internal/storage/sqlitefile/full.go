package sqlitefile

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	driver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

// maxPages is SQLite's default and largest max_page_count.
const maxPages int64 = 4294967294

// isFull reports whether the database, its log or the log's index could not grow.
func isFull(err error) bool {
	found, ok := errors.AsType[*driver.Error](err)
	return ok && (codeOf(err) == codes.SQLITE_FULL || found.Code() == codes.SQLITE_IOERR_SHMSIZE)
}

// writeWithReserve retries a change that failed because the disk is full, using space borrowed from the file's
// disk reserve. Even a deletion needs space, because it is first written to the log. If there is no reserve,
// it returns the original error, which the caller passes as the last argument.
func (f *File) writeWithReserve(ctx context.Context, change func(context.Context, *sql.Tx) error, mayGrow bool, full error) error {
	// Holding the only writing connection keeps other writes out of the borrowed space.
	conn, err := f.writing.Conn(ctx)
	switch {
	case err == nil:
		defer func() { _ = conn.Close() }()
	case !isFull(err):
		return err
	}
	loan, ok := BorrowReserve(f.path)
	if !ok {
		return full
	}
	defer loan.Return()
	if !mayGrow {
		loan.Growth = 0
	}
	if conn == nil { // the first connection to a file creates the log's index
		if conn, err = f.writing.Conn(ctx); err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
	}
	// A checkpoint never takes more space than truncating the log frees.
	const emptyLog = `PRAGMA wal_checkpoint(TRUNCATE)`
	if _, err := conn.ExecContext(ctx, emptyLog); err != nil {
		return err
	}
	var pages, pageSize int64
	if err := conn.QueryRowContext(ctx, `SELECT * FROM pragma_page_count, pragma_page_size`).Scan(&pages, &pageSize); err != nil {
		return err
	}
	const limitPages = `PRAGMA max_page_count = %d`
	defer func() {
		_, _ = conn.ExecContext(context.WithoutCancel(ctx), fmt.Sprintf(limitPages, maxPages)+"; "+emptyLog)
	}()
	if _, err := conn.ExecContext(ctx, fmt.Sprintf(limitPages, pages+loan.Growth/pageSize)); err != nil {
		return err
	}
	return transact(ctx, conn.BeginTx, change)
}
