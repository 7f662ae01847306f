package sqljournal

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

var _ journal.FeedbackStore = (*Store)(nil)

const (
	// positiveFeedback and negativeFeedback are subqueries that count the positive and the negative ratings of the Run
	// in the outer query's row of runs.
	positiveFeedback = `(SELECT count(*) FROM psych_journal.run_feedback WHERE run = runs.id AND score > 0)`
	negativeFeedback = `(SELECT count(*) FROM psych_journal.run_feedback WHERE run = runs.id AND score < 0)`

	selectFeedback = `SELECT runs.id, run_id, given.tenant, given.principal, score, comment, at
		FROM psych_journal.run_feedback AS given CROSS JOIN psych_journal.runs WHERE runs.id = given.run`
)

// PutFeedback implements [journal.FeedbackStore].
func (s *Store) PutFeedback(ctx context.Context, feedback journal.Feedback) (found bool, err error) {
	if err := runindex.CheckFeedback(feedback); err != nil {
		return false, err
	}
	by := feedback.By
	comment := s.sealing.sealText(feedbackComment, feedback.Comment, feedback.RunID, by.Tenant, by.Principal)
	return s.changeFeedback(forTenant(ctx, by.Tenant), feedback.RunID, func(ctx context.Context, tx Tx, id int64) error {
		others, err := Collect(ctx, tx, Value[int64],
			`SELECT count(*) FROM psych_journal.run_feedback WHERE run = $1 AND (tenant <> $2 OR principal <> $3)`, id, by.Tenant, by.Principal)
		if err != nil {
			return err
		}
		if others[0] >= journal.MaxFeedbackPerRun {
			return journal.ErrFeedbackFull
		}
		_, err = tx.Exec(ctx, `INSERT INTO psych_journal.run_feedback (run, tenant, principal, score, at, comment) VALUES ($1, $2, $3, $4, $5, $6)
			ON CONFLICT (run, tenant, principal) DO UPDATE SET score = excluded.score, at = excluded.at, comment = excluded.comment`,
			id, by.Tenant, by.Principal, int64(feedback.Score), clampedNanos(feedback.At), comment)
		return err
	})
}

// DeleteFeedback implements [journal.FeedbackStore].
func (s *Store) DeleteFeedback(ctx context.Context, runID string, by messages.Scope) error {
	if !Storable(by.Tenant) || !Storable(by.Principal) {
		return nil
	}
	_, err := s.changeFeedback(forTenant(ctx, by.Tenant), runID, func(ctx context.Context, tx Tx, id int64) error {
		_, err := tx.Exec(ctx, `DELETE FROM psych_journal.run_feedback WHERE run = $1 AND tenant = $2 AND principal = $3`, id, by.Tenant, by.Principal)
		return err
	})
	return err
}

// changeFeedback locks a Run's row and calls change with its row ID. In the same transaction, it then updates the
// labels by which searches find Runs with positive or negative feedback. found is false if the Run does not exist.
func (s *Store) changeFeedback(ctx context.Context, runID string, change func(context.Context, Tx, int64) error) (found bool, err error) {
	if !Storable(runID) {
		return false, nil
	}
	err = s.db.Write(ctx, func(ctx context.Context, tx Tx) error {
		ids, err := Collect(ctx, tx, Value[int64], `SELECT id FROM psych_journal.runs WHERE run_id = $1`+s.db.Dialect().Pick("", ` FOR UPDATE`), runID)
		found = len(ids) > 0
		if !found {
			return err
		}
		if err := change(ctx, tx, ids[0]); err != nil {
			return err
		}
		return s.relabelScores(ctx, tx, ids)
	})
	return found, err
}

// relabelScores recomputes the search labels for feedback: afterwards, each of the Runs has the label for +1 or -1
// exactly if some user has given it that score. The caller must have locked the Runs.
func (s *Store) relabelScores(ctx context.Context, tx Tx, ids []int64) error {
	d := s.db.Dialect()
	args := []any{listArg(d, ids), scoreLabel(1), scoreLabel(-1)}
	return ExecAll(ctx, tx, []Statement{
		{`DELETE FROM psych_journal.run_labels WHERE run` + d.inList("$1") + ` AND label || '' IN ($2, $3)`, args},
		{`INSERT INTO psych_journal.run_labels (run, label, tenant, started_at)
			SELECT DISTINCT runs.id, CASE WHEN score > 0 THEN $2 ELSE $3 END, runs.tenant, started_at
			FROM psych_journal.run_feedback CROSS JOIN psych_journal.runs WHERE run` + d.inList("$1") + ` AND runs.id = run`, args},
	})
}

// RunFeedback implements [journal.FeedbackStore].
func (s *Store) RunFeedback(ctx context.Context, runID string) ([]journal.Feedback, error) {
	if !Storable(runID) {
		return nil, nil
	}
	return Select(ctx, s.since(5), func(row Row) (journal.Feedback, error) { return s.scanFeedback(row, new(int64)) },
		selectFeedback+` AND given.run = (SELECT id FROM psych_journal.runs WHERE run_id = $1) ORDER BY at, given.tenant, given.principal`, runID)
}

func (s *Store) scanFeedback(row Row, id *int64) (feedback journal.Feedback, err error) {
	var at int64
	err = row.Scan(id, &feedback.RunID, &feedback.By.Tenant, &feedback.By.Principal, &feedback.Score, &feedback.Comment, &at)
	if err != nil {
		return feedback, err
	}
	feedback.At = time.Unix(0, at).UTC()
	feedback.Comment, err = s.sealing.openText(feedbackComment, feedback.Comment, feedback.RunID, feedback.By.Tenant, feedback.By.Principal)
	if err != nil {
		feedback.Comment = damagedText
	}
	return feedback, nil
}

// FeedbackBy implements [journal.FeedbackStore]. The cursors page and next consist of the row ID of a Run and a
// principal, as in "17 ann". Unlike a Run's public ID, a row ID needs no lookup, so a cursor stays valid if its Run is
// deleted.
func (s *Store) FeedbackBy(ctx context.Context, by messages.Scope, page string, limit int) (found []journal.Feedback, next string, err error) {
	q := s.authorQuery(by)
	foreign := `runs.tenant <> given.tenant`
	if by.Principal != "" {
		foreign += ` OR runs.principal <> given.principal`
	}
	number, principal, _ := strings.Cut(page, " ")
	id, _ := strconv.ParseInt(number, 10, 64) // the first page starts after 0
	q.where(`(given.principal, given.run) > (` + q.bind(principal) + `, ` + q.bind(id) + `)`)
	found, err = Select(ctx, s.since(5), func(row Row) (journal.Feedback, error) { return s.scanFeedback(row, &id) },
		selectFeedback+` AND (`+foreign+`) AND `+strings.Join(q.conditions, " AND ")+
			` ORDER BY given.principal, given.run LIMIT `+q.bind(int64(max(limit, 0))), q.args...)
	if len(found) > 0 && len(found) == limit {
		next = strconv.FormatInt(id, 10) + " " + found[len(found)-1].By.Principal
	}
	return found, next, err
}

// authorQuery returns a query that selects feedback by its author, the Scope in the parameter by. If that Scope has no
// principal, the query selects the feedback of all the tenant's users. The conditions refer to run_feedback by the
// alias "given".
func (s *Store) authorQuery(by messages.Scope) *runQuery {
	q := &runQuery{dialect: s.db.Dialect()}
	q.where(`given.tenant = ` + q.bind(by.Tenant))
	q.equal("given.principal", by.Principal)
	return q
}

// DeleteFeedbackBy implements [journal.FeedbackStore].
func (s *Store) DeleteFeedbackBy(ctx context.Context, by messages.Scope, limit int) (deleted int64, err error) {
	q := s.authorQuery(by)
	rows := `psych_journal.run_feedback AS given WHERE ` + strings.Join(q.conditions, " AND ")
	ids, err := Select(ctx, s.db, Value[int64], `SELECT run FROM `+rows+` LIMIT `+strconv.Itoa(max(limit, 0)), q.args...)
	if len(ids) == 0 {
		return 0, err
	}
	rows += ` AND given.run` + q.dialect.inList(q.bind(listArg(q.dialect, ids)))
	err = s.maintain(ctx, func(ctx context.Context, tx Tx) (err error) {
		if err := s.lockRuns(ctx, tx, ids); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `DELETE FROM psych_journal.run_feedback WHERE (run, tenant, principal) IN
			(SELECT run, tenant, principal FROM `+rows+` LIMIT `+strconv.Itoa(len(ids))+`)`, q.args...)
		if err != nil {
			return err
		}
		return s.relabelScores(ctx, tx, ids)
	})
	if err != nil {
		return 0, err
	}
	// Return the number of rows that were found, not the number that were deleted. A retry or another process may have
	// deleted these rows first, and the caller would take a result of 0 to mean that no others are left.
	return int64(len(ids)), s.truncateLog(ctx)
}
