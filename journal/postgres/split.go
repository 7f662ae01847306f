package postgres

import (
	"context"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
)

const (
	// checkTables times out if one of the tables that appends change is locked as a whole.
	checkTables = `SET LOCAL lock_timeout = '` + connshare.LockTimeout + `';
		LOCK psych_journal.runs, psych_journal.documents, psych_journal.records, psych_journal.run_documents, psych_journal.document_links,
			psych_journal.run_file_bytes, psych_journal.memory_files,
			psych_journal.run_labels, psych_journal.usage_totals, psych_journal.webhook_outbox IN ROW EXCLUSIVE MODE`
	// shortenLockTimeout applies to the parts of a group that is known to contain locked rows.
	shortenLockTimeout = `SELECT set_config('lock_timeout', '10ms', true)`
)

// explainLock returns [connshare.ErrLocked] if a lock timeout was caused by locked rows. A locked table stops all
// tenants alike, so it counts as an outage.
func (w *writer) explainLock(ctx context.Context, err error) error {
	if !connshare.IsLockTimeout(err) || w.database.SchemaVersion() < 5 {
		return err
	}
	if _, err := w.database.Pool().Exec(ctx, checkTables); err != nil {
		return err
	}
	return connshare.ErrLocked
}

// split commits a group that found locked rows, except for the tenants that own them. It halves the tenants
// repeatedly, so that one locked tenant among 512 costs 18 attempts.
func (w *writer) split(appends []*groupcommit.Append, inDoubt []bool) (refused []error, err error) {
	tenants, err := w.byTenant(appends)
	if err != nil {
		return nil, journalError(w.database.Told(context.Background(), "written", err))
	}
	w.splitting = true
	defer func() { w.splitting = false }()
	refused = make([]error, len(appends))
	var halve func(tenants [][]int)
	halve = func(tenants [][]int) {
		if len(tenants) == 1 {
			for _, i := range tenants[0] {
				refused[i] = newLockedError(appends[i], inDoubt[i])
			}
			return
		}
		for half := range slices.Chunk(tenants, (len(tenants)+1)/2) {
			if locked := w.commitPart(slices.Concat(half...), appends, inDoubt, refused); locked {
				halve(half)
			}
		}
	}
	halve(tenants)
	return refused, nil
}

func newLockedError(pending *groupcommit.Append, inDoubt bool) error {
	if inDoubt {
		return &lockedError{inDoubt: pending}
	}
	return &lockedError{}
}

// commitPart commits the appends with the given indexes and stores their results in refused, unless it finds locked
// rows.
func (w *writer) commitPart(indexes []int, appends []*groupcommit.Append, inDoubt []bool, refused []error) (locked bool) {
	part := make([]*groupcommit.Append, len(indexes))
	doubts := make([]bool, len(indexes))
	for n, i := range indexes {
		part[n] = appends[i]
		doubts[n] = inDoubt[i]
	}
	results, locked, err := w.commitUnlessLocked(part, doubts)
	for n, i := range indexes {
		inDoubt[i] = doubts[n]
		refused[i] = err
		if results != nil && err == nil {
			refused[i] = results[n]
		}
	}
	return locked
}

// byTenant returns the indexes of each tenant's appends, in their order. It asks the database, because not every
// caller names its tenant.
func (w *writer) byTenant(appends []*groupcommit.Append) ([][]int, error) {
	ids := make([]string, len(appends))
	tenantOf := map[string]string{}
	for i, pending := range appends {
		ids[i] = pending.RunID
		if pending.First != nil {
			tenantOf[pending.RunID] = pending.First.Scope.Tenant
		}
	}
	err := w.database.Patiently(context.Background(), func(ctx context.Context) error {
		rows, err := w.database.Pool().Query(ctx, `SELECT run_id, tenant FROM psych_journal.runs WHERE run_id = ANY($1::text[])`, ids)
		if err != nil {
			return err
		}
		var id, tenant string
		_, err = pgx.ForEachRow(rows, []any{&id, &tenant}, func() error {
			tenantOf[id] = tenant
			return nil
		})
		return err
	})
	indexes := map[string][]int{}
	for i, id := range ids {
		indexes[tenantOf[id]] = append(indexes[tenantOf[id]], i)
	}
	return slices.Collect(maps.Values(indexes)), err
}
