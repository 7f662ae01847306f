-- Listings merge one index range per kind, so every index also serves the kind and time filters.
CREATE INDEX runs_by_time ON psych_journal.runs (kind, started_at, id);
CREATE INDEX runs_by_tenant ON psych_journal.runs (tenant, kind, started_at, id);
CREATE INDEX runs_by_principal ON psych_journal.runs (principal, tenant, kind, started_at, id) WHERE principal <> '';
CREATE INDEX runs_by_spec ON psych_journal.runs (spec, kind, started_at, id);
CREATE INDEX runs_by_tenant_spec ON psych_journal.runs (tenant, spec, kind, started_at, id);
-- A successful gateway call has no entry in these indexes.
CREATE INDEX runs_by_status ON psych_journal.runs (status, kind, started_at, id) WHERE status <> 'running' AND status <> 'completed';
CREATE INDEX runs_by_tenant_status ON psych_journal.runs (tenant, status, kind, started_at, id) WHERE status <> 'running' AND status <> 'completed';
CREATE INDEX runs_by_conversation ON psych_journal.runs (conversation, id) WHERE conversation <> '';

-- label is a digest of one metadata key and its value.
CREATE TABLE psych_journal.run_labels (
	run BIGINT NOT NULL,
	label TEXT NOT NULL,
	tenant TEXT NOT NULL,
	started_at BIGINT NOT NULL,
	PRIMARY KEY (run, label)
);
CREATE INDEX labels_by_time ON psych_journal.run_labels (label, started_at, run);
CREATE INDEX labels_by_tenant ON psych_journal.run_labels (label, tenant, started_at, run);

CREATE INDEX run_documents_by_digest ON psych_journal.run_documents (digest);
CREATE INDEX document_links_by_digest ON psych_journal.document_links (digest);
-- Documents that lost a reference and have yet to be checked.
CREATE TABLE psych_journal.released_documents (digest TEXT PRIMARY KEY);

-- tracked is NULL in the records of older versions, which maintain neither derived columns nor references.
ALTER TABLE psych_journal.records ADD COLUMN tracked INTEGER;
CREATE TABLE psych_journal.unindexed_runs (run BIGINT PRIMARY KEY);
INSERT INTO psych_journal.unindexed_runs SELECT id FROM psych_journal.runs;
