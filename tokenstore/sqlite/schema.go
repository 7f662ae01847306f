package sqlite

import (
	"context"
	"database/sql"

	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/sqlitefile"
)

// schemaVersion is the version that this package reads and writes. Newer files are rejected.
const schemaVersion = 1

// schema creates version 1. Key parts are blobs, so that any bytes compare exactly. The single row of
// token_sequence holds the last assigned record version, which outlives deleted records.
const schema = `
CREATE TABLE token_schema (version INTEGER NOT NULL) STRICT;
CREATE TABLE token_sequence (last INTEGER NOT NULL) STRICT;
CREATE TABLE token_record (
	tenant BLOB NOT NULL,
	principal BLOB NOT NULL,
	url BLOB NOT NULL,
	name BLOB NOT NULL,
	version INTEGER NOT NULL,
	value BLOB NOT NULL,
	PRIMARY KEY (tenant, principal, url, name)
) STRICT, WITHOUT ROWID;
INSERT INTO token_schema VALUES (1);
INSERT INTO token_sequence VALUES (0);
`

// migrate creates the tables in a new file, or checks the version of an existing one.
func migrate(ctx context.Context, tx *sql.Tx) error {
	var tables int
	if err := tx.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = 'token_schema'`).Scan(&tables); err != nil {
		return err
	}
	if tables == 0 {
		_, err := tx.ExecContext(ctx, schema)
		return err
	}
	var version int
	if err := tx.QueryRowContext(ctx, `SELECT version FROM token_schema`).Scan(&version); err != nil {
		return err
	}
	if version > schemaVersion {
		return schemaversion.TooNew(sqlitefile.ErrNewer, version, schemaVersion)
	}
	return nil
}
