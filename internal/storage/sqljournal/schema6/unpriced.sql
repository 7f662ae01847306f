-- This file sorts last. ALTER TABLE blocks the appends of running processes until the migration commits.
-- unpriced counts the requests that cost omits although their endpoint has prices. An older process adds none.
ALTER TABLE psych_journal.usage_totals ADD COLUMN unpriced BIGINT NOT NULL DEFAULT 0;
