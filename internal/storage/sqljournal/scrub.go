package sqljournal

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/messages"
)

const (
	clearAttempts = 10
	clearDelay    = 100 * time.Millisecond
)

// Rebuild rewrites a SQLite database, so that no copies of deleted rows remain in its pages. It does nothing if the
// database is larger than 32 MiB, or in PostgreSQL. Call [Store.ClearLog] afterwards.
func (s *Store) Rebuild(ctx context.Context) error {
	if s.db.Dialect() != SQLite {
		return nil
	}
	small, err := Select(ctx, s.db, Value[bool], sqliteconn.CanRebuild)
	if err == nil && small[0] {
		_, err = Select(ctx, s.db, Value[int], sqliteconn.Rebuild)
	}
	return err
}

// ClearLog empties SQLite's write-ahead log, which has copies of deleted rows. It fails with
// [failure.Busy] if a reader keeps using the log. In PostgreSQL it does nothing.
func (s *Store) ClearLog(ctx context.Context) error {
	if s.db.Dialect() != SQLite {
		return nil
	}
	for range clearAttempts {
		var blocked bool
		if err := ForEach(ctx, s.db, Into(&blocked, new(int64), new(int64)), sqliteconn.TruncateLog); err != nil || !blocked {
			return err
		}
		if err := backoff.Sleep(ctx, clearDelay); err != nil {
			return err
		}
	}
	return failure.New(failure.KindBusy, "deleted data remains in the journal's write-ahead log until a long read, such as a backup, has finished", nil)
}

// DeleteNote deletes one note, if it exists.
func (s *Store) DeleteNote(ctx context.Context, scope messages.Scope, name string) error {
	_, err := Exec(ctx, s.db, `DELETE FROM psych_journal.notes WHERE tenant = $1 AND principal = $2 AND name = $3`,
		scope.Tenant, scope.Principal, s.sealing.NoteName(name))
	return err
}

// LiveOwners returns the processes whose leases have not expired.
func (s *Store) LiveOwners(ctx context.Context) ([]string, error) {
	now := s.db.Dialect().Pick(`unixepoch('subsec') * 1000`, `clock_timestamp()`)
	return Select(ctx, s.db, Value[string], `SELECT owner FROM psych_journal.owners WHERE owner <> 'newer-version' AND until > `+now)
}
