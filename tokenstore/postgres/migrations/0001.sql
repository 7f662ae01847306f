CREATE SEQUENCE psych_tokens.versions;

-- Key parts are bytea, because a URL may contain any bytes.
CREATE TABLE psych_tokens.records (
	tenant BYTEA NOT NULL,
	principal BYTEA NOT NULL,
	url BYTEA NOT NULL,
	name BYTEA NOT NULL,
	version BIGINT NOT NULL,
	value BYTEA NOT NULL,
	PRIMARY KEY (tenant, principal, url, name)
);
