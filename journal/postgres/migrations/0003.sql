-- Processes that use schema 2 may still be running, so their statements must keep working.
-- Package internal/storage/journalformat explains format, executor, suspended_until and 'newer-version'.
ALTER TABLE psych_journal.runs
	ADD COLUMN format INTEGER NOT NULL DEFAULT 1,
	ADD COLUMN executor TEXT COLLATE "C" NOT NULL DEFAULT '',
	ADD COLUMN suspended_until BIGINT NOT NULL DEFAULT 0,
	ADD COLUMN waits_for TEXT COLLATE "C" NOT NULL DEFAULT '',
	ADD COLUMN retry_at BIGINT NOT NULL DEFAULT 0;
CREATE INDEX runs_by_owner ON psych_journal.runs ((CASE owner WHEN 'newer-version' THEN executor ELSE owner END), status)
	WHERE status IN ('running', 'cancelling');
CREATE INDEX runs_by_expiry ON psych_journal.runs ((CASE owner WHEN 'newer-version' THEN suspended_until ELSE expires_at END))
	WHERE status = 'suspended';
INSERT INTO psych_journal.owners (owner, until) VALUES ('newer-version', 'infinity');
