CREATE TABLE psych_journal.notes (
	tenant     TEXT NOT NULL,
	principal  TEXT NOT NULL,
	name       TEXT NOT NULL,
	value      BYTEA NOT NULL,
	expires_at BIGINT NOT NULL,
	PRIMARY KEY (tenant, principal, name)
);
CREATE INDEX notes_by_expiry ON psych_journal.notes (expires_at);
