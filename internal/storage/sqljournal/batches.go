package sqljournal

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ storeext.Batcher = internal{}

// WriteAudit implements [storeext.AuditBatcher].
func (s internal) WriteAudit(ctx context.Context, records []journal.AuditRecord) (written int, _ error) {
	queries := []Query{{Statement{SQL: s.lockAdminRevision()}, Into(new(int64))}}
	for _, record := range records {
		queries = append(queries, Query{Statement: insertAudit(rand.Text(), record)})
	}
	if err := ExecBatch(ctx, s.db, queries...); err != nil {
		return 0, err
	}
	return len(records), nil
}

// PutNotes implements [storeext.Batcher]. It deletes expired notes at the same rate as [Store.PutNote].
func (s internal) PutNotes(ctx context.Context, scope messages.Scope, names []string, value []byte, ttl time.Duration) error {
	now := time.Now().UnixNano()
	var queries []Query
	for _, name := range names {
		queries = append(queries, Query{Statement: Statement{putNote, append(s.noteArguments(scope, name, value, ttl), now)}})
	}
	sweep := Statement{s.deleteExpiredNotes(), []any{len(names) * expiredPerSweep / putsPerSweep, now}}
	return ExecBatch(forTenant(ctx, scope.Tenant), s.db, append(queries, Query{Statement: sweep})...)
}

// DeleteTrees implements [storeext.TreeDeleter] with one transaction.
func (s internal) DeleteTrees(ctx context.Context, runIDs []string) (done int, err error) {
	if err := s.awaitBackfill(ctx, unindexed); err != nil {
		return 0, err
	}
	var queued []string
	var mustKeep error
	err = s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		trees, err := s.queryTrees(ctx, tx, runIDs)
		if err != nil {
			return err
		}
		var rows []int64
		queued = nil
		done = 0
		for _, id := range runIDs {
			var members []int64
			if members, mustKeep = deletableRows(id, trees[id]); mustKeep != nil {
				break
			}
			rows = append(rows, members...)
			done++
		}
		if len(rows) > 0 {
			queued, err = s.removeRuns(ctx, tx, rows)
		}
		return err
	})
	if err != nil && len(runIDs) > 1 { // a full disk may have room to log the deletion of one Run, but not of all
		return storeext.DeleteEach(ctx, s.Store, runIDs)
	}
	if err != nil {
		return 0, err
	}
	return done, cmp.Or(s.finishDeletion(ctx, queued), mustKeep)
}

// queryTrees is like [Store.queryTree] for several Runs, and returns the trees by the IDs of their roots.
func (s *Store) queryTrees(ctx context.Context, q Querier, runIDs []string) (map[string][]treeMember, error) {
	d := s.db.Dialect()
	trees := map[string][]treeMember{}
	err := q.Query(ctx, func(row Row) error {
		var root string
		var member treeMember
		err := row.Scan(&root, &member.id, &member.runID, (*string)(&member.status), &member.format)
		trees[root] = append(trees[root], member)
		return err
	}, `SELECT run_id, id, run_id, status, format FROM psych_journal.runs WHERE run_id`+d.inList("$1")+` UNION ALL
		SELECT runs.run_id, other.id, other.run_id, other.status, other.format`+runsWithDescendants(d)+` WHERE runs.run_id`+d.inList("$1"),
		listArg(d, runIDs))
	return trees, err
}
