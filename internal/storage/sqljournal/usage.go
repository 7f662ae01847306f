package sqljournal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/journal"
)

var _ journal.UsageLedger = (*Store)(nil)

// maxTokenCount caps each token count that a model endpoint reports, so that an absurd count cannot overflow a total.
const maxTokenCount = 1 << 31

// addUsageFrom and addUsageEnd are the start and the end of the statement that adds model usage to the table
// usage_totals. Between them goes a table expression with one JSON array per model request. The statement sorts its
// rows, so that all processes lock the totals in the same order and cannot deadlock.
const (
	addUsageFrom = `INSERT INTO psych_journal.usage_totals
		(tenant, day, spec, endpoint, model, requests, estimated, input, output, cache_read, cache_write, reasoning, cost, unpriced)
		SELECT (SELECT tenant FROM psych_journal.runs WHERE run_id = used.value->>0), used.value->>1,
			(SELECT spec FROM psych_journal.runs WHERE run_id = used.value->>0), used.value->>2, used.value->>3, count(*),
			sum(CAST(used.value->>4 AS BIGINT)), sum(CAST(used.value->>5 AS BIGINT)), sum(CAST(used.value->>6 AS BIGINT)),
			sum(CAST(used.value->>7 AS BIGINT)), sum(CAST(used.value->>8 AS BIGINT)), sum(CAST(used.value->>9 AS BIGINT)),
			sum(CAST(used.value->>10 AS DOUBLE PRECISION)), sum(CAST(used.value->>11 AS BIGINT))
		FROM `
	addUsageEnd = ` AS used GROUP BY 1, 2, 3, 4, 5 ORDER BY 1, 2, 3, 4, 5
		ON CONFLICT (tenant, day, spec, endpoint, model) DO UPDATE SET
			requests = usage_totals.requests + excluded.requests, estimated = usage_totals.estimated + excluded.estimated,
			input = usage_totals.input + excluded.input, output = usage_totals.output + excluded.output,
			cache_read = usage_totals.cache_read + excluded.cache_read, cache_write = usage_totals.cache_write + excluded.cache_write,
			reasoning = usage_totals.reasoning + excluded.reasoning, cost = usage_totals.cost + excluded.cost,
			unpriced = usage_totals.unpriced + excluded.unpriced`
)

// addUsage returns the statements that add the tokens and cost of the appends' model requests to the tables
// usage_totals and user_usage, or nil if they record no model request.
func addUsage(s *Store, appends []*groupcommit.Append) []Statement {
	var rows, userRows [][]any
	for _, pending := range appends {
		for _, record := range pending.Records {
			row := usageRow(pending.RunID, record)
			if row == nil {
				continue
			}
			rows = append(rows, row)
			if row := userUsageRow(pending.RunID, record); row != nil {
				userRows = append(userRows, row)
			}
		}
	}
	if rows == nil {
		return nil
	}
	encoded, _ := json.Marshal(rows) // all numbers were parsed from JSON
	statements := []Statement{{
		SQL:  s.db.Dialect().Pick(addUsageFrom+`json_each($1)`+addUsageEnd, addUsageFrom+`jsonb_array_elements(CAST($1 AS jsonb))`+addUsageEnd),
		Args: []any{string(encoded)},
	}}
	if userRows != nil {
		statements = append(statements, addUserUsage(s.db.Dialect(), userRows))
	}
	return statements
}

// usageRow returns the usage of a record's model request as an array for addUsageFrom: the Run's ID, the day, the
// endpoint, the model, whether the usage is estimated, five token counts, the cost, and whether a price is missing. It
// returns nil for a record without a model request.
func usageRow(runID string, record journal.Stored) []any {
	if record.Type != journal.TypeModelCallFinished && record.Type != journal.TypeContextCompacted && record.Type != journal.TypeModelCallDiscarded {
		return nil
	}
	get := func(key string) gjson.Result { return gjson.GetBytes(record.Body, key) }
	name := get("model").Str
	if name == "" {
		return nil
	}
	row := []any{runID, usageDay(time.Unix(0, record.At)), cmp.Or(get("endpoint").Str, "default"), name, get("usage_estimated").Int()}
	usage := get("usage")
	for _, key := range []string{"input", "output", "cache_read", "cache_write", "reasoning"} {
		row = append(row, tokenCount(usage, key))
	}
	return append(row, get("cost").Float(), get("unpriced").Int())
}

func tokenCount(usage gjson.Result, key string) int64 {
	return min(max(usage.Get(key).Int(), 0), maxTokenCount)
}

func usageDay(at time.Time) string { return at.UTC().Format(time.DateOnly) }

// Usage implements [journal.UsageLedger].
func (s *Store) Usage(ctx context.Context, query journal.UsageQuery) ([]journal.UsageTotal, error) {
	var groups []string
	for _, dimension := range query.GroupBy {
		switch {
		case slices.Contains(groups, dimension):
		case dimension == "model":
			groups = append(groups, "model", "endpoint")
		case dimension == "tenant", dimension == "spec", dimension == "day":
			groups = append(groups, dimension)
		default:
			return nil, failure.New(failure.KindInvalidArguments, fmt.Sprintf("group_by has unknown dimension %.40q; use tenant, spec, model or day", dimension), nil)
		}
	}
	if !Storable(query.Tenant) || !Storable(query.Spec) || !Storable(query.Model) {
		return nil, failure.New(failure.KindInvalidArguments, "tenant, spec and model must be UTF-8 text without NUL", nil)
	}
	columns := []string{"tenant", "spec", "endpoint", "model", "day"}
	for i, column := range columns {
		if !slices.Contains(groups, column) {
			columns[i] = "''"
		}
	}
	unpriced := "unpriced"
	if s.schema < 6 {
		unpriced = "0"
	}
	for _, column := range []string{"requests", "estimated", unpriced, "input", "output", "cache_read", "cache_write", "reasoning"} {
		columns = append(columns, "CAST(coalesce(sum("+column+"), 0) AS BIGINT)")
	}
	q := s.usageFilter(query)
	statement := "SELECT " + strings.Join(columns, ", ") + ", coalesce(sum(cost), 0) FROM psych_journal.usage_totals WHERE " +
		strings.Join(q.conditions, " AND ")
	if list := strings.Join(groups, ", "); list != "" {
		statement += " GROUP BY " + list + " ORDER BY " + list
	}
	if query.Limit > 0 {
		statement += fmt.Sprintf(" LIMIT %d", query.Limit)
	}
	return Select(forTenant(ctx, query.Tenant), s.db, scanUsage, statement, q.args...)
}

func (s *Store) usageFilter(query journal.UsageQuery) *runQuery {
	q := &runQuery{dialect: s.db.Dialect(), conditions: []string{"true"}}
	q.equal("tenant", query.Tenant)
	q.equal("spec", query.Spec)
	q.equal("model", query.Model)
	if !query.Since.IsZero() {
		q.where("day >= " + q.bind(usageDay(query.Since)))
	}
	if !query.Until.IsZero() {
		q.where("day <= " + q.bind(usageDay(query.Until.Add(-time.Nanosecond))))
	}
	return q
}

func scanUsage(row Row) (t journal.UsageTotal, err error) {
	err = row.Scan(&t.Tenant, &t.Spec, &t.Endpoint, &t.Model, &t.Day, &t.Requests, &t.EstimatedRequests, &t.UnpricedRequests,
		&t.InputTokens, &t.OutputTokens, &t.CacheReadTokens, &t.CacheWriteTokens, &t.ReasoningTokens, &t.Cost)
	t.Spend = t.Add(journal.Spend{Tokens: t.InputTokens + t.OutputTokens + t.CacheReadTokens + t.CacheWriteTokens})
	return t, err
}

// DeleteUsage implements [journal.UsageLedger].
func (s *Store) DeleteUsage(ctx context.Context, tenant string, limit int) (int64, error) {
	deleted, err := Exec(ctx, s.db, `DELETE FROM psych_journal.usage_totals WHERE tenant = $1 AND (day, spec, endpoint, model) IN
		(SELECT day, spec, endpoint, model FROM psych_journal.usage_totals WHERE tenant = $1 LIMIT $2)`, tenant, limit)
	if err != nil {
		return 0, err
	}
	more, err := Exec(ctx, s.db, `DELETE FROM psych_journal.usage_reservations WHERE tenant = $1 AND (run_id, seq) IN
		(SELECT run_id, seq FROM psych_journal.usage_reservations WHERE tenant = $1 LIMIT $2)`, tenant, int64(limit)-deleted)
	return deleted + more, err
}
