CREATE TABLE psych_journal.webhook_outbox (
    tenant TEXT NOT NULL,
    id TEXT NOT NULL,
    webhook TEXT NOT NULL,
    principal TEXT NOT NULL,
    spec TEXT NOT NULL,
    gateway BIGINT NOT NULL,
    event TEXT NOT NULL,
    failures BIGINT NOT NULL DEFAULT 0,
    due_at BIGINT NOT NULL,
    PRIMARY KEY (tenant, id)
);
CREATE INDEX webhook_outbox_due ON psych_journal.webhook_outbox (due_at, tenant, webhook);
CREATE INDEX webhook_outbox_queue ON psych_journal.webhook_outbox (tenant, webhook, due_at);
