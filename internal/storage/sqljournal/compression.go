package sqljournal

import "context"

// A comment on the column records.body turns compression on. Migration 5 sets it in a new journal, and FinishUpgrade in
// an upgraded one. A table or column for this setting would need a new schema version, on which 0.4.0 could not start.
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
