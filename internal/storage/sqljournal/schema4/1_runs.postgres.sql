-- These columns are derived from records. conversation is empty in a conversation's first Run.
ALTER TABLE psych_journal.runs
	ADD COLUMN kind TEXT COLLATE "C" NOT NULL DEFAULT 'agent',
	ADD COLUMN conversation TEXT COLLATE "C" NOT NULL DEFAULT '',
	ADD COLUMN tokens BIGINT NOT NULL DEFAULT 0,
	ADD COLUMN cost DOUBLE PRECISION NOT NULL DEFAULT 0,
	ADD COLUMN outcome TEXT NOT NULL DEFAULT '',
	ADD COLUMN call_error TEXT NOT NULL DEFAULT '',
	ADD COLUMN run_error TEXT NOT NULL DEFAULT '',
	ADD COLUMN client TEXT NOT NULL DEFAULT '',
	ADD COLUMN preview TEXT NOT NULL DEFAULT '',
	ADD COLUMN search_text TEXT NOT NULL DEFAULT '',
	ADD COLUMN metadata TEXT NOT NULL DEFAULT '';
DROP INDEX psych_journal.runs_of_tenant;

-- The foreign keys reject a reference to a deleted document. The writer then drops its cache and retries.
CREATE TABLE psych_journal.run_documents (
	run BIGINT NOT NULL,
	digest TEXT COLLATE "C" NOT NULL REFERENCES psych_journal.documents,
	PRIMARY KEY (run, digest)
);
CREATE TABLE psych_journal.document_links (
	source TEXT COLLATE "C" NOT NULL REFERENCES psych_journal.documents,
	digest TEXT COLLATE "C" NOT NULL REFERENCES psych_journal.documents,
	PRIMARY KEY (source, digest)
);
