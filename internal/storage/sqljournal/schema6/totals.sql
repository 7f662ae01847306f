-- In these tables, changed_at and expires_at are in nanoseconds of Unix time.

-- amount is in millionths. A total of the whole tenant has an empty principal and per_user 0. Runs without a principal
-- share the row with an empty principal and per_user 1.
CREATE TABLE psych_journal.rule_totals (
	tenant     TEXT NOT NULL,
	principal  TEXT NOT NULL,
	per_user   BIGINT NOT NULL,
	rule       TEXT NOT NULL,
	top_level  BIGINT NOT NULL,
	period     TEXT NOT NULL,
	amount     BIGINT NOT NULL,
	changed_at BIGINT NOT NULL,
	expires_at BIGINT NOT NULL,
	PRIMARY KEY (tenant, principal, per_user, rule, top_level, period)
);
CREATE INDEX rule_totals_by_expiry ON psych_journal.rule_totals (expires_at);

-- A row keeps a call from being counted twice. digest identifies the Run and the call.
CREATE TABLE psych_journal.counted_calls (
	tenant     TEXT NOT NULL,
	principal  TEXT NOT NULL,
	digest     TEXT NOT NULL,
	changed_at BIGINT NOT NULL,
	expires_at BIGINT NOT NULL,
	PRIMARY KEY (tenant, principal, digest)
);
CREATE INDEX counted_calls_by_expiry ON psych_journal.counted_calls (expires_at);

-- Only the model requests that a budget per user applied to are added here.
CREATE TABLE psych_journal.user_usage (
	tenant     TEXT NOT NULL,
	principal  TEXT NOT NULL,
	day        TEXT NOT NULL,
	tokens     BIGINT NOT NULL,
	cost       DOUBLE PRECISION NOT NULL,
	changed_at BIGINT NOT NULL,
	expires_at BIGINT NOT NULL,
	PRIMARY KEY (tenant, principal, day)
);
CREATE INDEX user_usage_by_expiry ON psych_journal.user_usage (expires_at);
