package postgres

import (
	"context"

	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// dropTriggers does nothing for a role that does not own the table. Other processes' statements queue behind it while it
// waits for its lock, which a backup may hold for hours, so it waits only briefly. It is one statement, so that the lock is
// never held while the server waits for this process.
const dropTriggers = `DO $$ BEGIN
	IF NOT (SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = 'psych_journal.records'::regclass) THEN
		RETURN;
	END IF;
	SET LOCAL lock_timeout = '100ms';
	LOCK TABLE psych_journal.records IN ACCESS EXCLUSIVE MODE;
	DROP TRIGGER IF EXISTS track_record ON psych_journal.records;
	DROP TRIGGER IF EXISTS track_details ON psych_journal.records;
	DROP FUNCTION IF EXISTS psych_journal.track_record(), psych_journal.track_details();
EXCEPTION WHEN lock_not_available THEN
	RETURN;
END $$`

// dropNeedlessTriggers makes one attempt to drop the triggers of [sqljournal.HasNeedlessTriggers]. They only cost time, so
// it ignores a failure, and the next process that opens the journal tries again.
func (s *Store) dropNeedlessTriggers(ctx context.Context) {
	if !sqljournal.HasNeedlessTriggers(ctx, s.features) {
		return
	}
	_ = s.database.Once(ctx, func(ctx context.Context) error {
		_, err := s.database.Pool().Exec(ctx, dropTriggers)
		return err
	})
}
