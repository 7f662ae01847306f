package sqliteconn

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
