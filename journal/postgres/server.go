package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

// ServerID returns a nonzero number that changes when the database server restarts or is replaced. A runtime then checks
// that the records it has written still exist. ServerID fails on a standby, which may still receive them.
func (s *Store) ServerID(ctx context.Context) (id int64, err error) {
	var standby, readOnly bool
	err = sqljournal.ForEach(ctx, sqljournal.DBOf(s.features), sqljournal.Into(&id, &standby, &readOnly),
		`SELECT `+pgdatabase.ServerID+`, pg_is_in_recovery(), current_setting('transaction_read_only')::bool`)
	if err == nil && readOnly { // a switchover may be in progress, which only a new connection shows
		s.writing.Reconnect(ctx)
	}
	if err == nil && standby {
		return 0, failure.New(failure.KindBusy, "the journal's database is a standby that has not been promoted", nil)
	}
	return id, err
}

// loadServer queries the server's ID if it is unknown or an append expects another one. It clears the caches, which
// may describe rows that only the previous server had, and verifies that the server has an encrypted store's data key.
func (w *writer) loadServer(ctx context.Context, appends []*groupcommit.Append) error {
	if w.server != 0 && !slices.ContainsFunc(appends, w.isForOtherServer) {
		return nil
	}
	w.clearCaches()
	if err := sqljournal.VerifyDataKey(ctx, w.features, &session{conn: w.database.Pool()}); err != nil {
		return err
	}
	return w.database.Pool().QueryRow(ctx, `SELECT `+pgdatabase.ServerID).Scan(&w.server)
}

func (w *writer) isForOtherServer(pending *groupcommit.Append) bool {
	return pending.Server != 0 && pending.Server != w.server
}

// hasFailedGuard reports whether addRecords or findSeqs has failed because it ran on another server, or whether
// [sqljournal.DataKeyGuard] has failed.
func hasFailedGuard(err error) bool {
	const divisionByZero = "22012"
	response, ok := errors.AsType[*pgconn.PgError](err)
	return ok && response.Code == divisionByZero
}
