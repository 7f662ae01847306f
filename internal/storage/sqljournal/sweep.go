package sqljournal

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

// sweepWindow limits the Runs that one step of a sweep searches, unless its batch is larger.
const sweepWindow = 250

var _ storeext.Sweeper = internal{}

// SweepRuns implements [storeext.Sweeper].
func (s internal) SweepRuns(ctx context.Context, deletion journal.Deletion, after storeext.Position) (storeext.Swept, error) {
	filter, err := runindex.DeletionFilter(deletion)
	if err != nil {
		return storeext.Swept{}, err
	}
	// Deleting a Run also deletes the documents that no other Run references. The references of older Runs are known
	// only once those Runs are indexed, so index them first.
	if err := s.backfill(ctx, unindexed); err != nil {
		return storeext.Swept{}, err
	}
	search := sweepSearch{Store: s.Store, deletion: deletion, filter: filter, after: after}
	window, err := search.window(ctx)
	if err != nil {
		return storeext.Swept{}, err
	}
	if len(window) == 0 {
		return storeext.Swept{Done: true}, s.CollectGarbage(ctx)
	}
	batch, next, err := search.batch(ctx, window)
	if err != nil || len(batch) == 0 {
		return storeext.Swept{Next: next}, err
	}
	deleted, err := s.deleteBatch(ctx, deletion, rowsOf(batch))
	if err != nil {
		return storeext.Swept{}, err
	}
	return storeext.Swept{Deleted: deleted, Next: next}, s.CollectGarbage(ctx)
}

// sweepSearch finds the Runs that one step of a sweep deletes. It may read many Runs that must stay, so it runs outside
// the write transaction, which would block other writers.
type sweepSearch struct {
	*Store
	deletion journal.Deletion
	filter   journal.Filter
	after    storeext.Position
}

// window returns the next Runs that match the filter, oldest first, whether or not they can be deleted.
func (s sweepSearch) window(ctx context.Context) ([]storeext.Position, error) {
	q, err := s.newRunQuery(ctx, s.filter)
	if err != nil {
		return nil, err
	}
	q.limit = max(q.limit, sweepWindow)
	if s.after != (storeext.Position{}) {
		q.where(`(runs.started_at, runs.id) > (` + q.bind(s.after.StartedAt) + `, ` + q.bind(s.after.Row) + `)`)
	}
	// If one tenant has nearly all Runs, a plan for the average tenant reads those too when it searches another's.
	return Select(ctx, s.db, scanPosition, HintReplanned+q.hint+q.positions("ASC"), q.args...)
}

// batch returns the Runs to delete now, and the position from which the sweep continues afterwards.
func (s sweepSearch) batch(ctx context.Context, window []storeext.Position) (batch []storeext.Position, next storeext.Position, err error) {
	batch, err = s.firstDeletable(ctx, window)
	if err != nil {
		return nil, next, err
	}
	// A conversation can expire after the sweep has passed its first Runs, as when its owner deletes the only recent
	// Run. Package trust notices that retention has deleted from a conversation only if the oldest Run is missing. So
	// go back for those Runs, and leave the batch to a later step.
	passed, err := s.passedInConversations(ctx, batch)
	if err != nil {
		return nil, next, err
	}
	older, err := s.firstDeletable(ctx, passed)
	if err != nil || len(older) > 0 {
		return older, s.after, err
	}
	if len(batch) == s.filter.Limit { // the rest of the window has not been checked
		return batch, batch[len(batch)-1], nil
	}
	return batch, window[len(window)-1], nil
}

// firstDeletable checks Runs in the given order, until it has found a full batch that can be deleted. Usually the first
// Runs all qualify, so it starts with one batch of them, and checks twice as many in each further query.
func (s sweepSearch) firstDeletable(ctx context.Context, runs []storeext.Position) (found []storeext.Position, _ error) {
	for size := s.filter.Limit; len(runs) > 0 && len(found) < s.filter.Limit; size *= 2 {
		candidates := runs[:min(size, len(runs))]
		runs = runs[len(candidates):]
		query, args := selectDeletable(s.db.Dialect(), s.deletion, rowsOf(candidates))
		deletable, err := Select(ctx, s.db, Value[int64], query, args...)
		if err != nil {
			return nil, err
		}
		for _, run := range candidates {
			if len(found) < s.filter.Limit && slices.Contains(deletable, run.Row) {
				found = append(found, run)
			}
		}
	}
	return found, nil
}

// passedInConversations returns the root Runs that the sweep has passed and kept in the conversations of a batch, oldest
// first.
func (s sweepSearch) passedInConversations(ctx context.Context, batch []storeext.Position) ([]storeext.Position, error) {
	if len(batch) == 0 || s.after == (storeext.Position{}) {
		return nil, nil
	}
	d := s.db.Dialect()
	conversations, err := Select(ctx, s.db, Value[string], `SELECT DISTINCT conversation FROM psych_journal.runs
		WHERE id`+d.inList("$1")+` AND conversation || '' <> '' AND kind || '' = 'agent'`, listArg(d, rowsOf(batch)))
	if len(conversations) == 0 {
		return nil, err
	}
	q := &runQuery{dialect: d, args: []any{listArg(d, conversations)}}
	q.where(`id` + inConversations(d))
	// The operators that change no value keep the planner from using the indexes on these columns.
	q.where(`(started_at + 0, id) <= (` + q.bind(s.after.StartedAt) + `, ` + q.bind(s.after.Row) + `)`)
	q.where(`kind || '' = 'agent'`)
	q.equal(`tenant || ''`, s.filter.Tenant)
	q.equal(`principal || ''`, s.filter.Principal)
	return Select(ctx, s.db, scanPosition, `SELECT started_at, id FROM psych_journal.runs WHERE `+strings.Join(q.conditions, " AND ")+`
		ORDER BY started_at, id LIMIT `+strconv.Itoa(sweepWindow), q.args...)
}

func scanPosition(row Row) (at storeext.Position, err error) {
	err = row.Scan(&at.StartedAt, &at.Row)
	return at, err
}

func rowsOf(runs []storeext.Position) []int64 {
	rows := make([]int64, len(runs))
	for i, run := range runs {
		rows[i] = run.Row
	}
	return rows
}
