-- One row. Writers lock it, so revisions and audit IDs become visible in order.
CREATE TABLE psych_journal.admin_head (id BIGINT PRIMARY KEY, revision BIGINT NOT NULL);
INSERT INTO psych_journal.admin_head (id, revision) VALUES (1, 0);

CREATE TABLE psych_journal.admin_resources (
	revision  BIGINT PRIMARY KEY,
	tenant    TEXT NOT NULL,
	kind      TEXT NOT NULL,
	principal TEXT NOT NULL,
	name      TEXT NOT NULL,
	at        BIGINT NOT NULL,
	data      BYTEA,
	UNIQUE (tenant, kind, principal, name)
);

CREATE TABLE psych_journal.admin_history (
	revision  BIGINT PRIMARY KEY,
	tenant    TEXT NOT NULL,
	kind      TEXT NOT NULL,
	principal TEXT NOT NULL,
	name      TEXT NOT NULL,
	at        BIGINT NOT NULL,
	data      BYTEA
);
CREATE INDEX admin_history_by_key ON psych_journal.admin_history (tenant, kind, principal, name, revision);

CREATE TABLE psych_journal.audit (
	id              BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	write_id        TEXT NOT NULL UNIQUE,
	at              BIGINT NOT NULL,
	actor_tenant    TEXT NOT NULL,
	actor_principal TEXT NOT NULL,
	action          TEXT NOT NULL,
	tenant          TEXT NOT NULL,
	target          TEXT NOT NULL,
	detail          TEXT NOT NULL
);
CREATE INDEX audit_by_tenant ON psych_journal.audit (tenant, id);
