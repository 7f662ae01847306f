package sqljournal

import (
	"context"
	"slices"
	"strconv"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

var _ journal.Deleter = (*Store)(nil)

// descendantOfRun is the SQL condition that the Run with the alias "other" is a descendant of the Run with the alias
// "runs". The IDs of the descendants of "run_a" start with "run_a-", so they sort between "run_a-" and "run_a.". The
// condition appends an empty string to kind so that the planner cannot use an index on that column, with which it would
// scan the children of all Runs.
const descendantOfRun = `other.run_id > runs.run_id || '-' AND other.run_id < runs.run_id || '.' AND other.kind || '' = 'child'`

// runsWithDescendants returns a FROM clause that pairs each row of runs with its descendants, under the alias "other".
// PostgreSQL cannot estimate how few IDs are in such a range, and would scan a large table for a plain join. OFFSET 0
// makes it search the index for each Run.
func runsWithDescendants(d Dialect) string {
	return ` FROM psych_journal.runs CROSS JOIN ` + d.Pick(`psych_journal.runs AS other ON `+descendantOfRun,
		`LATERAL (SELECT id, run_id, status, format FROM psych_journal.runs AS other WHERE `+descendantOfRun+` OFFSET 0) AS other`)
}

// DeleteRun implements [journal.Deleter].
func (s *Store) DeleteRun(ctx context.Context, runID string) (found bool, err error) {
	if err := s.awaitBackfill(ctx, unindexed); err != nil || !Storable(runID) {
		return false, err
	}
	var queued []string
	err = s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		tree, err := s.queryTree(ctx, tx, runID)
		if len(tree) == 0 {
			return err
		}
		ids, err := deletableRows(runID, tree)
		if err != nil {
			return err
		}
		found = true
		queued, err = s.removeRuns(ctx, tx, ids)
		return err
	})
	if err != nil {
		return false, err
	}
	return found, s.finishDeletion(ctx, queued)
}

// deletableRows returns the row IDs of a Run's tree, or the reason why it must be kept.
func deletableRows(runID string, tree []treeMember) ([]int64, error) {
	ids := make([]int64, len(tree))
	for i, member := range tree {
		switch {
		case !member.status.Ended():
			return nil, journal.ErrUnfinished
		case member.format > journalformat.Current:
			return nil, &journal.NewerFormat{RunID: runID, Format: member.format, Supported: journalformat.Current}
		}
		ids[i] = member.id
	}
	return ids, nil
}

// finishDeletion removes what remains of deleted Runs after the commit. queued is the result of [Store.removeRuns].
func (s *Store) finishDeletion(ctx context.Context, queued []string) error {
	if err := s.collectQueued(ctx, queued); err != nil {
		return err
	}
	return s.truncateLog(ctx)
}

// DeleteRuns implements [journal.Deleter].
func (s *Store) DeleteRuns(ctx context.Context, deletion journal.Deletion) (int, error) {
	for step := (storeext.Swept{}); !step.Done; {
		var err error
		step, err = internal{s}.SweepRuns(ctx, deletion, step.Next)
		if err != nil || step.Deleted > 0 {
			return step.Deleted, err
		}
	}
	if !deletion.FinishedBefore.IsZero() {
		return 0, nil
	}
	return 0, s.truncateLog(ctx)
}

// selectDeletable returns a query for those of the given row IDs whose Runs the Deletion may remove, provided that they
// are in its scope. A Run and all its descendants must have finished, and must have a format that this version knows. A
// sub-agent's Run qualifies only if its root no longer exists; otherwise it is deleted together with the root.
//
// If the Deletion has a cutoff time, as for retention, every Run of the conversation must have finished before that
// time, and no schedule may still need the Run.
func selectDeletable(d Dialect, deletion journal.Deletion, candidates []int64) (query string, args []any) {
	format := strconv.Itoa(journalformat.Current)
	rootID := `substr(runs.run_id, 1, ` + d.Pick("instr", "strpos") + `(runs.run_id || '-', '-') - 1)`
	fromCandidates := ` FROM psych_journal.runs WHERE id` + d.inList("$1")
	args = []any{listArg(d, candidates)}
	query = `SELECT id` + fromCandidates + ` AND runs.status NOT IN ` + unfinishedStatuses + ` AND runs.format <= ` + format + `
		AND (runs.kind <> 'child' OR (SELECT 1 FROM psych_journal.runs AS other WHERE other.run_id = ` + rootID + `) IS NULL)
		AND (SELECT max(other.id) FILTER (WHERE other.status IN ` + unfinishedStatuses + ` OR other.format > ` + format + `)
			FROM psych_journal.runs AS other WHERE ` + descendantOfRun + `) IS NULL`
	if deletion.FinishedBefore.IsZero() {
		return query, args
	}
	// It takes a read of all its Runs to find that a conversation has expired. So check each conversation once, and not
	// for each candidate. For the use of BETWEEN, see followUpsOfRun.
	const kept = `SELECT other.id FROM psych_journal.runs AS other WHERE (other.changed_at >= $2 OR other.status IN ` + unfinishedStatuses + `)`
	expired := `(SELECT name FROM (SELECT DISTINCT ` + conversationID + ` AS name` + fromCandidates + `) AS conversations
		WHERE (` + kept + ` AND other.conversation <> '' AND other.conversation BETWEEN name AND name` + lastFollowUp + `) IS NULL
		AND (` + kept + ` AND other.conversation = '' AND other.run_id = name) IS NULL)`
	query += ` AND ` + conversationID + d.Pick(` IN `+expired, ` = ANY(ARRAY`+expired+`)`) + ` AND ` + notHeldBySchedule(d)
	return query, append(args, clampedNanos(deletion.FinishedBefore))
}

// deleteBatch deletes the Runs whose row IDs are in candidates, if they still meet the conditions of deletion, and
// their descendants. It returns how many Runs it deleted, including the descendants.
func (s *Store) deleteBatch(ctx context.Context, deletion journal.Deletion, candidates []int64) (deleted int, err error) {
	d := s.db.Dialect()
	query, args := selectDeletable(d, deletion, candidates)
	err = s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		ids, err := Collect(ctx, tx, Value[int64], query, args...)
		deleted = 0
		if len(ids) == 0 || err != nil {
			return err
		}
		descendants, err := Collect(ctx, tx, Value[int64], `SELECT other.id`+runsWithDescendants(d)+` WHERE runs.id`+d.inList("$1"), listArg(d, ids))
		if err != nil {
			return err
		}
		ids = slices.Compact(slices.Sorted(slices.Values(append(ids, descendants...))))
		deleted = len(ids)
		_, err = s.removeRuns(ctx, tx, ids)
		return err
	})
	return deleted, err
}

// removeRuns deletes the Runs with the given row IDs, and a first batch of the documents that only they referenced. It
// returns the digests of the documents that remain to be checked. The caller passes them to [Store.collectQueued] after
// the commit.
func (s *Store) removeRuns(ctx context.Context, tx Tx, ids []int64) (queued []string, err error) {
	d := s.db.Dialect()
	listed := d.inList("$1")
	args := []any{listArg(d, ids)}
	// Delete the rows in runs before the rows that refer to them. An append locks its Run's row, so this waits for
	// appends in flight and makes later ones fail; none can add a record after the records are deleted. The database
	// deletes the Runs' rows in run_endings and run_feedback itself.
	err = ExecAll(ctx, tx, []Statement{
		{deleteTitles(listed), args},
		{`DELETE FROM psych_journal.runs WHERE id` + listed, args},
		{`DELETE FROM psych_journal.records WHERE run` + listed, args},
		{`DELETE FROM psych_journal.run_labels WHERE run` + listed, args},
		{`DELETE FROM psych_journal.unindexed_runs WHERE run` + listed, args},
		{`DELETE FROM psych_journal.undetailed_runs WHERE run` + listed, args},
		{`DELETE FROM psych_journal.run_file_bytes WHERE run` + listed, args},
	})
	if err != nil {
		return nil, err
	}
	released, err := Collect(ctx, tx, Value[string], `DELETE FROM psych_journal.run_documents WHERE run`+listed+` RETURNING digest`, args...)
	if err != nil {
		return nil, err
	}
	return s.collectDocuments(ctx, tx, released)
}

// deleteTitles returns a statement that deletes the title of each conversation that is about to lose its last Run. The
// parameter listed is the SQL from inList that tests whether a row ID belongs to one of the Runs being deleted.
func deleteTitles(listed string) string {
	return `DELETE FROM psych_journal.notes WHERE (tenant, principal, name) IN (
		SELECT runs.tenant, runs.principal, '` + inventory.Title.Name("") + `' || ` + conversationID + ` FROM psych_journal.runs
		WHERE runs.id` + listed + ` AND runs.kind || '' = 'agent' AND (` + followUpsOfRun + ` AND NOT (other.id` + listed + `)` + lastFollowUp + `) IS NULL
		AND (SELECT 1 FROM psych_journal.runs AS other WHERE other.run_id = runs.conversation AND NOT (other.id` + listed + `)) IS NULL)`
}

// RunTenants implements [journal.Deleter].
func (s *Store) RunTenants(ctx context.Context, after string, limit int) ([]string, error) {
	return Select(ctx, s.db, Value[string], `WITH RECURSIVE names (name) AS (
			SELECT min(tenant) FROM psych_journal.runs WHERE tenant > $1
			UNION ALL
			SELECT (SELECT min(tenant) FROM psych_journal.runs WHERE tenant > name) FROM names WHERE name IS NOT NULL
		) SELECT name FROM names WHERE name IS NOT NULL LIMIT $2`, after, max(limit, 0))
}
