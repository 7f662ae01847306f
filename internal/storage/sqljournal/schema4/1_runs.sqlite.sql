-- The table is rebuilt with AUTOINCREMENT. Writers cache row IDs, so a deleted Run's ID must not be reused.
CREATE TABLE new_runs (
	id INTEGER PRIMARY KEY AUTOINCREMENT,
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
	changed_at INTEGER NOT NULL,
	format INTEGER NOT NULL DEFAULT 1,
	executor TEXT NOT NULL DEFAULT '',
	suspended_until INTEGER NOT NULL DEFAULT 0,
	waits_for TEXT NOT NULL DEFAULT '',
	retry_at INTEGER NOT NULL DEFAULT 0,
	-- See 1_runs.postgres.sql.
	kind TEXT NOT NULL DEFAULT 'agent',
	conversation TEXT NOT NULL DEFAULT '',
	tokens INTEGER NOT NULL DEFAULT 0,
	cost REAL NOT NULL DEFAULT 0,
	outcome TEXT NOT NULL DEFAULT '',
	call_error TEXT NOT NULL DEFAULT '',
	run_error TEXT NOT NULL DEFAULT '',
	client TEXT NOT NULL DEFAULT '',
	preview TEXT NOT NULL DEFAULT '',
	search_text TEXT NOT NULL DEFAULT '',
	metadata TEXT NOT NULL DEFAULT ''
) STRICT;
INSERT INTO new_runs (id, run_id, tenant, principal, spec, version, status, reason, expires_at, owner,
	started_at, changed_at, format, executor, suspended_until, waits_for, retry_at) SELECT * FROM runs;
DROP TABLE runs;
ALTER TABLE new_runs RENAME TO runs;
CREATE INDEX runs_that_work ON runs (tenant, id) WHERE status IN ('running', 'cancelling');
CREATE INDEX runs_that_wait ON runs (expires_at) WHERE status = 'suspended';
CREATE INDEX runs_called_off ON runs (owner) WHERE status = 'cancelling';
CREATE INDEX runs_by_owner ON runs ((CASE owner WHEN 'newer-version' THEN executor ELSE owner END), status)
	WHERE status IN ('running', 'cancelling');
CREATE INDEX runs_by_expiry ON runs ((CASE owner WHEN 'newer-version' THEN suspended_until ELSE expires_at END))
	WHERE status = 'suspended';

CREATE TABLE run_documents (run INTEGER NOT NULL, digest TEXT NOT NULL, PRIMARY KEY (run, digest)) STRICT, WITHOUT ROWID;
CREATE TABLE document_links (source TEXT NOT NULL, digest TEXT NOT NULL, PRIMARY KEY (source, digest)) STRICT, WITHOUT ROWID;
-- A writer drops its caches when this counter changes.
ALTER TABLE journal_schema ADD COLUMN deletions INTEGER NOT NULL DEFAULT 0;
