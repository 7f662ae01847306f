package sqljournal

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/processes"
)

// NewestSchema returns the schema version to which this code migrates a journal.
func NewestSchema() int {
	version := OldestSchema
	for Schema(version+1, SQLite) != "" {
		version++
	}
	return version
}

// SelectLeases returns the query for the unexpired leases of processes, whose rows [ScanLease] reads.
func SelectLeases(d Dialect) string {
	return d.Pick(
		`SELECT owner, until FROM owners WHERE owner <> 'newer-version' AND until > unixepoch('subsec') * 1000`,
		`SELECT owner, (extract(epoch FROM until) * 1000000)::bigint FROM psych_journal.owners WHERE isfinite(until) AND until > clock_timestamp()`,
	)
}

// ScanLease reads a row of [SelectLeases].
func ScanLease(row Row) (lease storeext.Lease, err error) {
	err = row.Scan(&lease.Owner, &lease.Until)
	return lease, err
}

func (s internal) Leases(ctx context.Context) ([]storeext.Lease, error) {
	return Select(ctx, s.db, ScanLease, SelectLeases(s.db.Dialect()))
}

// HasNeedlessTriggers reports whether the journal has the triggers track_record and track_details, and no process needs
// them. It returns false if it cannot find out.
//
// Releases up to 0.18.0 create those triggers, to index the records that a process of schema 4 or earlier writes. They do
// nothing for the records of later processes, but the database still evaluates their conditions for each insert. No
// release checks that they exist, so dropping them needs no new schema version.
func HasNeedlessTriggers(ctx context.Context, s *Store) bool {
	count, err := SelectValue[int64](ctx, s.db, s.db.Dialect().Pick(
		`SELECT count(*) FROM sqlite_schema WHERE type = 'trigger' AND name IN ('track_record', 'track_details')`,
		`SELECT count(*) FROM pg_trigger WHERE tgrelid = 'psych_journal.records'::regclass AND tgname IN ('track_record', 'track_details')`,
	))
	if err != nil || count == 0 {
		return false
	}
	// A process that is too old may have been running since before the last migration. This release then refuses to
	// start, and must leave the journal as that process needs it.
	leases, err := Select(ctx, s.db, ScanLease, SelectLeases(s.db.Dialect()))
	return err == nil && processes.CheckLeases(leases) == nil
}
