package sqlite

import (
	"context"
	"database/sql"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// layouts holds the migration to each schema version from the previous one, starting from an empty file.
var layouts = []string{`
CREATE TABLE journal_schema (version INTEGER NOT NULL) STRICT;
INSERT INTO journal_schema VALUES (0);
-- id counts Runs in the order of their admission.
CREATE TABLE runs (
	id INTEGER PRIMARY KEY,
	run_id TEXT NOT NULL UNIQUE,
	tenant TEXT NOT NULL,
	principal TEXT NOT NULL,
	spec TEXT NOT NULL,
	version TEXT NOT NULL,
	status TEXT NOT NULL,
	reason TEXT NOT NULL,
	expires_at INTEGER NOT NULL,
	owner TEXT NOT NULL,
	started_at INTEGER NOT NULL,
	changed_at INTEGER NOT NULL
) STRICT;

CREATE INDEX runs_that_work ON runs (id) WHERE status IN ('running', 'cancelling');
CREATE INDEX runs_that_wait ON runs (expires_at) WHERE status = 'suspended';
-- Records are stored in arrival order, so that a commit for many Runs touches few pages.
-- The index, whose entries are small, orders them by Run.
CREATE TABLE records (
	run INTEGER NOT NULL,
	seq INTEGER NOT NULL,
	at INTEGER NOT NULL,
	type TEXT NOT NULL,
	body BLOB NOT NULL
) STRICT;
CREATE UNIQUE INDEX records_of_run ON records (run, seq);
CREATE TABLE documents (digest TEXT PRIMARY KEY, body BLOB NOT NULL) STRICT;
-- until is in milliseconds of Unix time.
CREATE TABLE owners (owner TEXT PRIMARY KEY, until INTEGER NOT NULL) STRICT, WITHOUT ROWID;
`, `
-- Claimable Runs are indexed by tenant, so that a query can skip a tenant with a large
-- backlog.
DROP INDEX runs_that_work;
CREATE INDEX runs_that_work ON runs (tenant, id) WHERE status IN ('running', 'cancelling');
CREATE INDEX runs_called_off ON runs (owner) WHERE status = 'cancelling';
`, `
-- Processes that use schema 2 may still be running, so their statements must keep working.
-- Package internal/storage/journalformat explains format, executor, suspended_until and 'newer-version'.
ALTER TABLE runs ADD COLUMN format INTEGER NOT NULL DEFAULT 1;
ALTER TABLE runs ADD COLUMN executor TEXT NOT NULL DEFAULT '';
ALTER TABLE runs ADD COLUMN suspended_until INTEGER NOT NULL DEFAULT 0;
ALTER TABLE runs ADD COLUMN waits_for TEXT NOT NULL DEFAULT '';
ALTER TABLE runs ADD COLUMN retry_at INTEGER NOT NULL DEFAULT 0;
CREATE INDEX runs_by_owner ON runs ((CASE owner WHEN 'newer-version' THEN executor ELSE owner END), status)
	WHERE status IN ('running', 'cancelling');
CREATE INDEX runs_by_expiry ON runs ((CASE owner WHEN 'newer-version' THEN suspended_until ELSE expires_at END))
	WHERE status = 'suspended';
INSERT INTO owners (owner, until) VALUES ('newer-version', 9223372036854775807);
`, sqljournal.Schema(4, sqljournal.SQLite), sqljournal.Schema(5, sqljournal.SQLite), sqljournal.Schema(6, sqljournal.SQLite)}

// migrate creates or upgrades the tables, and returns their version and its mark; see [schemaversion.Split]. If oldest
// is positive, it only checks that they have at least that version.
func migrate(ctx context.Context, tx *sql.Tx, oldest int) (version, mark int, err error) {
	var tables int
	err = tx.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = 'journal_schema'`).Scan(&tables)
	if tables > 0 {
		err = tx.QueryRowContext(ctx, `SELECT version FROM journal_schema`).Scan(&version)
	}
	version, mark = schemaversion.Split(version)
	switch {
	case err != nil:
		return 0, 0, err
	case version > len(layouts):
		return 0, 0, schemaversion.TooNew(sqlitefile.ErrNewer, version, len(layouts))
	case version < oldest:
		return 0, 0, &schemaversion.TooOld{Stored: version, Current: len(layouts)}
	case oldest > 0:
		return version, mark, nil
	}
	if version > 0 && version < len(layouts) {
		if err := checkLeases(ctx, tx); err != nil {
			return 0, 0, err
		}
	}
	for _, layout := range layouts[version:] {
		if _, err := tx.ExecContext(ctx, layout); err != nil {
			return 0, 0, err
		}
	}
	_, err = tx.ExecContext(ctx, `UPDATE journal_schema SET version = ?`, len(layouts)+mark)
	return len(layouts), mark, err
}

// checkLeases fails if a process that is too old to share the journal holds a lease.
func checkLeases(ctx context.Context, tx *sql.Tx) error {
	rows, err := tx.QueryContext(ctx, sqljournal.SelectLeases(sqljournal.SQLite))
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	var leases []storeext.Lease
	for rows.Next() {
		lease, err := sqljournal.ScanLease(rows)
		if err != nil {
			return err
		}
		leases = append(leases, lease)
	}
	if err := rows.Err(); err != nil {
		return err
	}
	return processes.CheckLeases(leases)
}

// dropNeedlessTriggers drops the triggers of [sqljournal.HasNeedlessTriggers]. They only cost time, so it ignores a failure,
// such as a full disk, and the next process that opens the journal tries again.
func dropNeedlessTriggers(ctx context.Context, file *sqlitefile.File, features *features) {
	if !sqljournal.HasNeedlessTriggers(ctx, features) {
		return
	}
	_ = file.WriteBulk(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `DROP TRIGGER IF EXISTS track_record; DROP TRIGGER IF EXISTS track_details`)
		return err
	})
}
