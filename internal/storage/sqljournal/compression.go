package sqljournal

import "context"

// A PostgreSQL journal compresses its records once no process of record format 4 can share it. The comment on the column
// states that, because such a process could not start if a new table or column needed another schema version. Migration
// 5 sets the comment in a new journal.
const (
	enableCompression = `COMMENT ON COLUMN psych_journal.records.body IS 'zlib'`
	selectCompression = `SELECT coalesce(col_description(attrelid, attnum), '') = 'zlib' FROM pg_catalog.pg_attribute
		WHERE attrelid = 'psych_journal.records'::regclass AND attname = 'body'`
)

// Compresses reports whether a PostgreSQL journal's new records should be compressed.
func Compresses(ctx context.Context, s *Store) (bool, error) {
	return SelectValue[bool](ctx, s.db, selectCompression)
}

func (s internal) FinishUpgrade(ctx context.Context) (err error) {
	if s.db.Dialect() == Postgres {
		_, err = Exec(ctx, s.db, enableCompression)
	}
	return err
}
