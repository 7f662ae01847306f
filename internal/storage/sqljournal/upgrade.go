package sqljournal

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/storeext"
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
