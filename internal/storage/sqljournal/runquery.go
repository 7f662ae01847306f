package sqljournal

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

// runQuery builds the SQL for a filter. It includes only the conditions in use, so that each
// combination gets its own query plan.
type runQuery struct {
	dialect    Dialect
	from       string
	conditions []string
	args       []any
	// branches holds one SQL condition for each part of the query, and the results of the parts are merged; see
	// [runQuery.union]. Most indexes are sorted by the kind of Run before the time. So a filter without a kind gets one
	// branch for each kind, which can then read its range of the index in time order.
	branches []string
	// startedAt and id name the columns by which the results are sorted. They belong to runs or to run_labels,
	// depending on which table's index the query uses.
	startedAt, id string
	limit         int
	// single is true if at most one Run can match.
	single bool
	// hint is the prefix of the query's text. It is normally [HintGenerated]. It is "" for the few simple queries by
	// conversation that run for each incoming message, so that they stay prepared.
	hint string
}

const (
	// conversationID is an SQL expression for the conversation ID of a row in runs. For a conversation's first Run,
	// that is the Run's own ID.
	conversationID = `(CASE runs.conversation WHEN '' THEN runs.run_id ELSE runs.conversation END)`
	// followUpsOfRun is a subquery that selects, under the alias "other", the Runs in the same conversation as the
	// outer row of runs, except the conversation's first Run. Callers add conditions, and then lastFollowUp.
	//
	// It uses "BETWEEN x AND x" instead of "= x" to control the plan. Together with the ORDER BY of lastFollowUp, that
	// makes PostgreSQL use the index on the conversation. With "=", one long conversation in the statistics makes it
	// expect an early match, and scan the table for each row.
	followUpsOfRun = `SELECT other.id FROM psych_journal.runs AS other WHERE other.conversation <> ''
		AND other.conversation BETWEEN ` + conversationID + ` AND ` + conversationID
	lastFollowUp       = ` ORDER BY other.conversation DESC, other.id DESC LIMIT 1`
	unfinishedStatuses = `('running', 'cancelling', 'suspended')`
)

func (s *Store) newRunQuery(ctx context.Context, f journal.Filter) (*runQuery, error) {
	return s.newRunQueryWithin(ctx, f, nil)
}

// newRunQueryWithin returns the query for a filter. The parameter within is another query, or nil. If it is set, the
// result searches only the conversations that contain a Run which that other query matches.
func (s *Store) newRunQueryWithin(ctx context.Context, f journal.Filter, within *runQuery) (_ *runQuery, err error) {
	if err := runindex.CheckFilter(f); err != nil {
		return nil, err
	}
	if f.Text != "" && s.sealing != nil && ctx.Value(idSearchKey{}) == nil {
		return nil, errTextSearch
	}
	if f.Version, err = s.expandVersion(ctx, f); err != nil {
		return nil, err
	}
	labels, byLabel, err := s.filterLabels(ctx, f)
	if err != nil {
		return nil, err
	}
	d := s.db.Dialect()
	q := &runQuery{
		dialect:    d,
		from:       "psych_journal.runs",
		conditions: []string{"TRUE"},
		branches:   []string{"TRUE"},
		startedAt:  "runs.started_at",
		id:         "runs.id",
		limit:      cmp.Or(f.Limit, journal.DefaultLimit),
	}
	byState := f.Status != "" || f.Failed
	byTime := f.Before != "" || !f.Since.IsZero() || !f.Until.IsZero()
	byContent := f.Text != "" || f.Version != "" || len(labels) > 1
	usualLimit := q.limit == 1 || q.limit == journal.DefaultLimit
	plain := !byState && !byTime && !byContent
	if !plain || f.Conversation == "" || !usualLimit {
		q.hint = HintGenerated
	}
	var leading *label
	if byLabel {
		leading = &labels[0]
	}
	if within == nil {
		q.chooseIndex(f, leading)
	} else {
		q.hint = HintGenerated
		q.args = within.args
		ids := `(` + within.union(conversationID+` AS name`, "") + `)`
		q.readConversations(d.Pick(` IN `+ids, ` = ANY(ARRAY`+ids+`)`))
	}
	q.equal("runs.run_id", f.RunID)
	q.equal("runs.tenant", f.Tenant)
	q.equal("runs.principal", f.Principal)
	q.equal("runs.spec", f.Spec)
	q.equal("runs.version", f.Version)
	q.equal("runs.status", string(f.Status))
	q.equal("runs.kind", string(f.Kind))
	q.equal(conversationID, f.Conversation)
	if f.Failed {
		q.where(isFailure)
	}
	for _, label := range labels {
		q.where(`(SELECT TRUE FROM psych_journal.run_labels WHERE run = runs.id AND ` + label.condition(q) + `)`)
	}
	if f.Before != "" {
		cursor := ` FROM psych_journal.runs WHERE run_id = ` + q.bind(f.Before)
		q.where(`(` + q.startedAt + `, ` + q.id + `) < ((SELECT started_at` + cursor + `), (SELECT id` + cursor + `))`)
	}
	if !f.Since.IsZero() {
		q.where(q.startedAt + ` >= ` + q.bind(clampedNanos(f.Since)))
	}
	if !f.Until.IsZero() {
		q.where(q.startedAt + ` < ` + q.bind(clampedNanos(f.Until)))
	}
	if f.Text != "" {
		find := d.Pick("instr", "strpos")
		text := q.bind(strings.ToLower(f.Text))
		q.where(`(` + find + `(runs.run_id, ` + text + `) > 0 OR ` + find + `(runs.search_text, ` + text + `) > 0
			OR ` + find + `((SELECT answer FROM psych_journal.run_endings WHERE run = runs.id), ` + text + `) > 0)`)
	}
	return q, nil
}

// expandVersion returns the full hash of the Version in a filter, which may be abbreviated. A search by prefix could
// not read the Version's index in time order. Only the Runs of the filter's tenant are considered, so that another
// tenant's Versions cannot make an abbreviation ambiguous.
func (s *Store) expandVersion(ctx context.Context, f journal.Filter) (string, error) {
	return runindex.ExpandVersion(f.Version, func(previous string) (string, error) {
		q := &runQuery{dialect: s.db.Dialect()}
		q.where(`version > ` + q.bind(previous))
		q.equal("tenant", f.Tenant)
		next, err := Select(ctx, s.db, Value[string], HintGenerated+`SELECT version FROM psych_journal.runs`+
			q.tenantIndex(f, "runs_by_version", "runs_by_tenant_version")+` WHERE `+strings.Join(q.conditions, " AND ")+` ORDER BY version LIMIT 1`, q.args...)
		return cmp.Or(next...), err
	})
}

// tenantIndex returns the clause that makes SQLite use one of two indexes: the first if the filter has no tenant, and
// the second if it has one. For PostgreSQL it returns "".
func (q *runQuery) tenantIndex(f journal.Filter, without, with string) string {
	if f.Tenant == "" {
		return q.dialect.indexedBy(without)
	}
	return q.dialect.indexedBy(with)
}

// chooseIndex makes the query use the index of whichever condition in the filter is usually the most selective.
// leading, if not nil, is the filter's rarest search label. Its index is used unless the filter selects a Run, a
// conversation or the status "running".
//
// Some of the indexes are partial. A planner uses those only if it can prove their condition, which it cannot do from a
// parameter. So chooseIndex adds that condition to the query as a literal.
func (q *runQuery) chooseIndex(f journal.Filter, leading *label) {
	d := q.dialect
	switch {
	case f.RunID != "":
		q.single = true
		return
	case f.Conversation != "":
		q.readConversations(" = " + q.bind(f.Conversation))
		return
	case f.Status == journal.StatusRunning:
		q.from += d.indexedBy("runs_that_work")
		q.where(`runs.status IN ('running', 'cancelling')`)
		return
	case leading != nil:
		q.from = `psych_journal.run_labels AS labels` + q.tenantIndex(f, "labels_by_time", "labels_by_tenant") + ` CROSS JOIN `
		q.startedAt = "labels.started_at"
		q.id = "labels.run"
		if d == Postgres && leading.literal {
			// OFFSET 0 forces PostgreSQL to read the label's index first and look up each Run from there, so it can
			// stop after one page. Left to itself, it would fetch and sort all matches, because it expects too few: it
			// underestimates the Runs of a new Version, and applies the tenant's selectivity once for each table.
			q.from += `LATERAL (SELECT * FROM psych_journal.runs WHERE id = labels.run OFFSET 0) AS runs`
		} else {
			q.from += `psych_journal.runs`
			q.where(`runs.id = labels.run`)
		}
		q.where(`labels.` + leading.condition(q))
		q.equal("labels.tenant", f.Tenant)
		return
	case f.Status != "" && f.Status != journal.Status(journal.StateCompleted):
		q.from += q.tenantIndex(f, "runs_by_status", "runs_by_tenant_status")
		q.where(`runs.status <> 'running' AND runs.status <> 'completed'`)
	case f.Principal != "":
		q.from += d.indexedBy("runs_by_principal")
		q.where(`runs.principal <> ''`)
	case f.Version != "":
		q.from += q.tenantIndex(f, "runs_by_version", "runs_by_tenant_version")
	case f.Spec != "":
		q.from += q.tenantIndex(f, "runs_by_spec", "runs_by_tenant_spec")
	default:
		q.from += q.tenantIndex(f, "runs_by_time", "runs_by_tenant")
	}
	if f.Kind == "" {
		q.branches = []string{`runs.kind = 'agent'`, `runs.kind = 'gateway'`, `runs.kind = 'child'`}
	}
}

// readConversations makes the query read only the Runs whose conversation ID satisfies the given SQL comparison.
func (q *runQuery) readConversations(comparison string) {
	q.from = `(` + conversationMembers(comparison) + `) AS members CROSS JOIN `
	if q.dialect == Postgres {
		// If PostgreSQL expects a tenant to have few Runs, it would start with the tenant's index, and read all Runs that are
		// newer than the conversation. OFFSET 0 forces it to start with the members.
		q.from += `LATERAL (SELECT * FROM psych_journal.runs WHERE id = members.id OFFSET 0) AS runs`
		return
	}
	q.from += `psych_journal.runs NOT INDEXED`
	q.where(`runs.id = members.id`)
}

// conversationMembers returns a query for the row IDs of the Runs whose conversation ID satisfies the given
// SQL comparison.
func conversationMembers(comparison string) string {
	return `SELECT id FROM psych_journal.runs WHERE run_id` + comparison + ` AND conversation = ''
		UNION ALL SELECT id FROM psych_journal.runs WHERE conversation` + comparison + ` AND conversation <> ''`
}

func (q *runQuery) where(condition string) { q.conditions = append(q.conditions, condition) }

func (q *runQuery) equal(column, value string) {
	if value != "" {
		q.where(column + " = " + q.bind(value))
	}
}

// bind adds value to the query's arguments and returns its placeholder, such as "$3". A string that the database cannot
// store, such as one with a NUL character, is replaced by NULL, so it matches no row instead of causing an error.
func (q *runQuery) bind(value any) string {
	if text, ok := value.(string); ok && !Storable(text) {
		value = nil
	}
	q.args = append(q.args, value)
	return "$" + strconv.Itoa(len(q.args))
}

// union returns a UNION ALL of one SELECT per branch. The SQL in suffix is appended to each SELECT.
func (q *runQuery) union(columns, suffix string) string {
	selects := make([]string, len(q.branches))
	for i, branch := range q.branches {
		selects[i] = `SELECT * FROM (SELECT ` + columns + ` FROM ` + q.from + ` WHERE ` + branch + ` AND ` +
			strings.Join(q.conditions, " AND ") + suffix + `) AS branch`
	}
	return strings.Join(selects, " UNION ALL ")
}

// positions is like [runQuery.page] for the Runs' start times and row IDs, in the columns sort_time and sort_id. The direction is ASC or DESC.
func (q *runQuery) positions(direction string) string {
	limited := ` ORDER BY sort_time ` + direction + `, sort_id ` + direction + ` LIMIT ` + strconv.Itoa(q.limit)
	return q.union(q.startedAt+` AS sort_time, `+q.id+` AS sort_id`, limited) + limited
}

// page returns a query for the given columns of the first page of matching Runs, newest first.
func (q *runQuery) page(columns string) string { return q.pageInOrder(columns, "DESC") }

// pageInOrder is like [runQuery.page] for a direction, which is ASC or DESC.
func (q *runQuery) pageInOrder(columns, direction string) string {
	if q.single {
		return `SELECT ` + columns + ` FROM ` + q.from + ` WHERE ` + strings.Join(q.conditions, " AND ")
	}
	ids := `(SELECT sort_id FROM (` + q.positions(direction) + `) AS page)`
	// PostgreSQL gets the IDs as an array, because it estimates the same cost for any array. With a join, a plan made
	// for a rare filter value would look much cheaper than the cached plan, and PostgreSQL would then plan every query
	// again.
	//
	// The SQLite driver can cancel a query only until its first row. The unary plus in ORDER BY forces a sort, so that
	// all the searching happens before that row and can be cancelled.
	onPage := q.dialect.Pick(` IN `+ids, ` = ANY(ARRAY`+ids+`)`)
	if q.limit == 1 && q.dialect == Postgres {
		// PostgreSQL expects ten IDs in an array. For those it would cache a plan that scans runs, while that table is small.
		onPage = ` = ` + ids
	}
	return q.hint + `SELECT ` + columns + ` FROM psych_journal.runs WHERE id` + onPage + ` ORDER BY +started_at ` + direction + `, id ` + direction
}

// clampedNanos returns t in Unix nanoseconds. Unlike UnixNano, it returns the smallest or largest int64 for a time that
// is out of range.
func clampedNanos(t time.Time) int64 { return int64(t.Sub(time.Unix(0, 0))) }
