package sqliteconn

// Statements that remove what secure_delete leaves of a deleted row.
const (
	// TruncateLog empties the write-ahead log. The first of its three columns is true if a reader
	// or a writer prevented that.
	TruncateLog = `PRAGMA wal_checkpoint(TRUNCATE)`
	// Rebuild removes the stale copies that moving a row leaves in the unused part of a page. It
	// blocks writers and writes the whole database to the log.
	Rebuild = `VACUUM`
	// CanRebuild selects whether the database is small enough for Rebuild while it is in use:
	// at most 32 MiB without its free pages.
	CanRebuild = `SELECT (page_count - freelist_count) * page_size <= 33554432 FROM pragma_page_count, pragma_freelist_count, pragma_page_size`
)
