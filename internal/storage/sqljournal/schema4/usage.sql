CREATE TABLE psych_journal.usage_totals (
    tenant TEXT NOT NULL,
    day TEXT NOT NULL,
    spec TEXT NOT NULL,
    endpoint TEXT NOT NULL,
    model TEXT NOT NULL,
    requests BIGINT NOT NULL,
    estimated BIGINT NOT NULL,
    input BIGINT NOT NULL,
    output BIGINT NOT NULL,
    cache_read BIGINT NOT NULL,
    cache_write BIGINT NOT NULL,
    reasoning BIGINT NOT NULL,
    cost DOUBLE PRECISION NOT NULL,
    PRIMARY KEY (tenant, day, spec, endpoint, model)
);
CREATE INDEX usage_totals_by_day ON psych_journal.usage_totals (day);

CREATE TABLE psych_journal.usage_reservations (
    tenant TEXT NOT NULL,
    run_id TEXT NOT NULL,
    seq BIGINT NOT NULL,
    owner TEXT NOT NULL,
    tokens BIGINT NOT NULL,
    cost DOUBLE PRECISION NOT NULL,
    PRIMARY KEY (tenant, run_id, seq)
);
