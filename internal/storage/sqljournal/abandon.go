package sqljournal

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

// treeMember is a Run, or that of one of its sub-agents.
type treeMember struct {
	id     int64
	runID  string
	status journal.Status
	format int
}

func (s *Store) queryTree(ctx context.Context, q Querier, runID string) ([]treeMember, error) {
	return Collect(ctx, q, func(row Row) (member treeMember, err error) {
		err = row.Scan(&member.id, &member.runID, (*string)(&member.status), &member.format)
		return member, err
	}, `SELECT id, run_id, status, format FROM psych_journal.runs WHERE run_id = $1 UNION ALL
		SELECT other.id, other.run_id, other.status, other.format`+runsWithDescendants(s.db.Dialect())+` WHERE runs.run_id = $1`, runID)
}

// UnfinishedInTree implements [storeext.Internal].
func (s internal) UnfinishedInTree(ctx context.Context, runID string) (unfinished []string, err error) {
	var tree []treeMember
	err = s.db.Read(ctx, func(ctx context.Context, q Querier) (err error) {
		tree, err = s.queryTree(ctx, q, runID)
		return err
	})
	for _, member := range tree {
		if !member.status.Ended() {
			unfinished = append(unfinished, member.runID)
		}
	}
	return unfinished, err
}

// AbandonTree implements [storeext.Internal].
func (s internal) AbandonTree(ctx context.Context, runID string) error {
	return s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		// If another process has encrypted the store since this one opened it, every Run looks damaged here.
		if s.sealing == nil {
			if _, err := readSealing(ctx, tx, nil); err != nil {
				return err
			}
		}
		tree, err := s.queryTree(ctx, tx, runID)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(tree, func(member treeMember) bool { return member.format > journalformat.Current }); i >= 0 {
			return &journal.NewerFormat{RunID: runID, Format: tree[i].format, Supported: journalformat.Current}
		}
		ids := make([]int64, len(tree))
		for i, member := range tree {
			ids[i] = member.id
		}
		if err := s.lockRuns(ctx, tx, ids); err != nil {
			return err
		}
		d := s.db.Dialect()
		_, err = tx.Exec(ctx, `UPDATE psych_journal.runs SET status = $2, reason = '', expires_at = 0, suspended_until = 0, waits_for = '',
			retry_at = 0, changed_at = $3 WHERE id`+d.inList("$1")+` AND status IN `+unfinishedStatuses,
			listArg(d, ids), string(journal.StateFailed), time.Now().UnixNano())
		return err
	})
}
