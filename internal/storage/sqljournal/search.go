package sqljournal

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

var _ journal.Searcher = (*Store)(nil)

const (
	summaryColumns = `run_id, tenant, principal, spec, version, status, reason, ` +
		journalformat.ExpiresAt + `, ` + journalformat.Owner + `, started_at, changed_at, waits_for, retry_at`
	derivedColumns = `, kind, ` + conversationID + `, client, preview, metadata, tokens, cost, outcome, call_error, run_error, `
	isDraft        = `coalesce((SELECT TRUE FROM psych_journal.run_labels WHERE run = runs.id AND label = '` + draftLabel + `'), FALSE)`
	// isFailure is the SQL condition that a Run has failed, or is a gateway call whose outcome is not "ok". It must
	// agree with [runindex.Failed].
	isFailure = `(runs.status = 'failed' OR runs.kind = 'gateway' AND runs.outcome NOT IN ('', 'ok'))`

	// probeUnindexed has no parameter for its limit, because PostgreSQL would then plan it for every chat message.
	probeUnindexed = `SELECT run FROM psych_journal.unindexed_runs ORDER BY run LIMIT 1`

	durationMS = `(runs.changed_at - runs.started_at) / 1000000`
	// truncatedMS rounds the duration in the column ms down, to two significant digits below 100 seconds and to 10
	// seconds above. For example, 1234 becomes 1200. Queries for percentiles group by it, and so return few rows.
	truncatedMS = `ms - ms % CASE WHEN ms < 100 THEN 1 WHEN ms < 1000 THEN 10 WHEN ms < 10000 THEN 100 WHEN ms < 100000 THEN 1000 ELSE 10000 END`
)

// runInfoColumns returns the select list that scanRunInfo scans. Before schema 5, constants replace the feedback counts
// and the draft flag.
func (s *Store) runInfoColumns() string {
	if s.schema < 5 {
		return summaryColumns + derivedColumns + `0, 0, FALSE`
	}
	return summaryColumns + derivedColumns + positiveFeedback + `, ` + negativeFeedback + `, ` + isDraft
}

// Runs implements [journal.Store.Runs].
func Runs(ctx context.Context, s *Store, query journal.Query) ([]journal.Summary, error) {
	ctx = forTenant(ctx, query.Tenant)
	q, err := s.newRunQuery(ctx, runindex.QueryFilter(query))
	if err != nil {
		return nil, err
	}
	return Select(ctx, s.db, func(row Row) (journal.Summary, error) { return scanSummary(row) }, q.page(summaryColumns), q.args...)
}

// Search implements [journal.Searcher].
func (s *Store) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	ctx = forTenant(ctx, filter.Tenant)
	byID := filter.RunID != "" || filter.Conversation != ""
	needsDetails := filter.Tool != "" || filter.Text != ""
	hasChatLabel := filter.Metadata[runindex.ThreadLabel] != "" || filter.Metadata[runmeta.BodyKey] != ""
	byChatLabel := hasChatLabel && !mayScan(filter) // each chat message makes such a search
	if (byID || byChatLabel) && !needsDetails {
		if found, complete, err := s.searchIfIndexed(ctx, filter); complete || err != nil {
			return found, err
		}
	}
	if err := s.prepareSearch(ctx, filter); err != nil {
		return nil, err
	}
	q, err := s.newRunQuery(ctx, filter)
	if err != nil {
		return nil, err
	}
	query := q.page(s.runInfoColumns())
	if mayScan(filter) {
		return selectLimited(ctx, s, filter.Tenant, s.scanRunInfo, query, q.args...)
	}
	return Select(ctx, s.db, s.scanRunInfo, query, q.args...)
}

// prepareSearch waits until the Runs of older processes are indexed, if the filter depends on that.
func (s *Store) prepareSearch(ctx context.Context, filter journal.Filter) error {
	needsIndex := filter.Kind != "" || filter.Conversation != "" || len(filter.Metadata) > 0 || filter.Failed
	if needsIndex || filter.Tool != "" || filter.Text != "" {
		return s.awaitIndex(ctx, filter)
	}
	s.backfillSmallBacklog(ctx)
	return nil
}

// searchIfIndexed runs a search, and checks in the same round trip whether any older Runs still have to be indexed.
// There rarely are any, so this is faster than checking first. If the check finds such Runs, complete is false, and the
// caller must index them and search again.
func (s *Store) searchIfIndexed(ctx context.Context, filter journal.Filter) (found []journal.RunInfo, complete bool, err error) {
	q, err := s.newRunQuery(ctx, filter)
	if err != nil {
		return nil, false, err
	}
	probe := Query{Statement{SQL: probeUnindexed}, func(Row) error {
		complete = false
		return nil
	}}
	search := Query{Statement{q.page(s.runInfoColumns()), q.args}, func(row Row) error {
		info, err := s.scanRunInfo(row)
		found = append(found, info)
		return err
	}}
	err = s.db.Read(ctx, func(ctx context.Context, q Querier) error {
		found = nil
		complete = true
		return QueryAll(ctx, q, probe, search)
	})
	if err != nil {
		return nil, false, err
	}
	return found, complete, nil
}

func scanSummary(row Row, rest ...any) (summary journal.Summary, err error) {
	var expires, started, changed, retry int64
	err = row.Scan(append([]any{
		&summary.RunID, &summary.Scope.Tenant, &summary.Scope.Principal, &summary.Spec, &summary.Version, (*string)(&summary.Status), (*string)(&summary.Reason),
		&expires, &summary.Owner, &started, &changed, (*string)(&summary.WaitsFor), &retry,
	}, rest...)...)
	summary.StartedAt = time.Unix(0, started).UTC()
	summary.ChangedAt = time.Unix(0, changed).UTC()
	if retry != 0 {
		summary.RetryAt = time.Unix(0, retry).UTC()
	}
	// A release that writes record format 1 leaves the column suspended_until set when it records a decision. So use
	// the expiry only if the Run is still suspended.
	if expires != 0 && summary.Status == journal.StatusSuspended {
		summary.ExpiresAt = time.Unix(0, expires).UTC()
	}
	return summary, err
}

func (s *Store) scanRunInfo(row Row) (info journal.RunInfo, err error) {
	var metadata string
	var totals runindex.Totals
	info.Summary, err = scanSummary(row, (*string)(&info.Kind), &info.Conversation, &info.Client, &info.InputPreview, &metadata,
		&totals.Tokens, &totals.Cost, &totals.Outcome, &totals.CallError, &totals.RunError, &info.Feedback.Positive, &info.Feedback.Negative, &info.Draft)
	totals.Fill(&info)
	if err != nil {
		return info, err
	}
	s.sealing.openStart(info.RunID, &info.InputPreview, &metadata)
	if metadata != "" {
		err = json.Unmarshal([]byte(metadata), &info.Metadata)
	}
	return info, err
}

// Conversations implements [journal.Searcher].
func (s *Store) Conversations(ctx context.Context, filter journal.Filter) ([]journal.Conversation, error) {
	if err := runindex.CheckFilter(filter); err != nil || (filter.Kind != "" && filter.Kind != journal.KindAgent) {
		return nil, err
	}
	ctx = forTenant(ctx, filter.Tenant)
	if err := s.awaitIndex(ctx, filter); err != nil {
		return nil, err
	}
	filter.Kind = journal.KindAgent
	var found []journal.Conversation
	list := func(ctx context.Context) error {
		latest, err := s.latestRuns(ctx, filter)
		found = nil
		for _, run := range latest {
			found = append(found, runindex.Conversation(run))
		}
		if len(found) == 0 {
			return err
		}
		return s.totalConversations(ctx, found)
	}
	var err error
	switch {
	case filter.Conversation != "" || filter.RunID != "":
		err = list(ctx)
	case filter.Text != "" || len(filter.Metadata) > 0:
		err = s.scan(ctx, filter.Tenant, list)
	default: // it reads every Run of its conversations
		err = s.list(ctx, filter.Tenant, list)
	}
	if err != nil {
		return nil, err
	}
	// If a conversation was deleted after the query that listed it, the query for its totals found no Runs. Omit it.
	return slices.DeleteFunc(found, func(conversation journal.Conversation) bool { return conversation.RunCount == 0 }), nil
}

// membersByIndex is a PostgreSQL comparison that matches the row IDs of all Runs in the conversations that $1 lists. It
// selects the same Runs as [conversationMembers], but forces an index lookup for each conversation, because PostgreSQL
// would otherwise scan the table for a long list.
const membersByIndex = ` = ANY(ARRAY(SELECT member.id FROM unnest((SELECT $1::text[])) AS listed (name), LATERAL (
	SELECT id FROM psych_journal.runs WHERE run_id = name AND conversation = ''
	UNION ALL SELECT id FROM psych_journal.runs WHERE conversation BETWEEN name AND name AND conversation <> '' OFFSET 0) AS member))`

// inConversations returns an SQL comparison that matches the row IDs of all Runs in the conversations that $1 lists.
func inConversations(d Dialect) string {
	return d.Pick(` IN (`+conversationMembers(d.inList("$1"))+`)`, membersByIndex)
}

func (s *Store) totalConversations(ctx context.Context, conversations []journal.Conversation) error {
	ids := make([]string, len(conversations))
	byID := make(map[string]*journal.Conversation, len(conversations))
	for i, conversation := range conversations {
		ids[i] = conversation.ID
		byID[conversation.ID] = &conversations[i]
	}
	d := s.db.Dialect()
	return ForEach(ctx, s.db, func(row Row) error {
		var total journal.Conversation
		var started int64
		var oldest, metadata string
		if err := row.Scan(&total.ID, &total.RunCount, &total.Tokens, &total.Cost, &oldest, &total.InputPreview, &started, &metadata); err != nil {
			return err
		}
		s.sealing.openStart(oldest, &total.InputPreview, &metadata)
		conversation := byID[total.ID]
		conversation.RunCount = total.RunCount
		conversation.Tokens = total.Tokens
		conversation.Cost = total.Cost
		conversation.InputPreview = total.InputPreview
		conversation.StartedAt = time.Unix(0, started).UTC()
		if conversation.Thread == "" && metadata != "" { // the latest message may have come through the HTTP API
			var labels map[string]string
			err := json.Unmarshal([]byte(metadata), &labels)
			conversation.Thread = labels[runindex.ThreadLabel]
			return err
		}
		return nil
	}, `SELECT name, run_count, totals.tokens, totals.cost, run_id, preview, started_at, metadata FROM (
				SELECT `+conversationID+` AS name, count(*) FILTER (WHERE kind <> 'child') AS run_count,
					CAST(sum(tokens) AS BIGINT) AS tokens, sum(cost) AS cost, min(id) FILTER (WHERE kind <> 'child') AS oldest
				FROM psych_journal.runs WHERE id`+inConversations(d)+` GROUP BY 1
			) AS totals CROSS JOIN psych_journal.runs WHERE id = oldest`, listArg(d, ids))
}

// Stats implements [journal.Searcher].
func (s *Store) Stats(ctx context.Context, filter journal.Filter, step time.Duration) ([]journal.Bucket, error) {
	ctx = forTenant(ctx, filter.Tenant)
	series, err := runindex.NewSeries(filter, step)
	if err != nil {
		return nil, err
	}
	if err := s.awaitIndex(ctx, filter); err != nil {
		return nil, err
	}
	q, err := s.newRunQuery(ctx, filter)
	if err != nil {
		return nil, err
	}
	if filter.Version != "" {
		q.where(`NOT ` + isDraft)
	}
	matches := q.union(`(runs.started_at - `+q.bind(filter.Since.UnixNano())+`) / `+q.bind(int64(step))+` AS bucket,
		`+durationMS+` AS ms, status NOT IN `+unfinishedStatuses+` AS finished,
		`+isFailure+` AS failed, tokens, cost`, "")
	samples, err := selectLimited(ctx, s, filter.Tenant, func(row Row) (sample runindex.Sample, err error) {
		err = row.Scan(&sample.Bucket, &sample.DurationMS, &sample.Runs, &sample.Finished, &sample.Failed, &sample.Tokens, &sample.Cost)
		return sample, err
	}, `SELECT bucket, `+truncatedMS+`,
		count(*), count(*) FILTER (WHERE finished), count(*) FILTER (WHERE failed), CAST(sum(tokens) AS BIGINT), sum(cost)
		FROM (`+matches+`) AS matches GROUP BY 1, 2`, q.args...)
	if err != nil {
		return nil, err
	}
	for _, sample := range samples {
		series.Add(sample)
	}
	return series.Buckets(), nil
}
