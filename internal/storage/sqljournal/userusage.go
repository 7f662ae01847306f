package sqljournal

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// addUserUsageFrom and addUserUsageEnd are like addUsageFrom and addUsageEnd, for the table user_usage.
const (
	addUserUsageFrom = `INSERT INTO psych_journal.user_usage (tenant, principal, day, tokens, cost, changed_at, expires_at)
		SELECT (SELECT tenant FROM psych_journal.runs WHERE run_id = used.value->>0),
			(SELECT principal FROM psych_journal.runs WHERE run_id = used.value->>0), used.value->>1,
			sum(CAST(used.value->>2 AS BIGINT)), sum(CAST(used.value->>3 AS DOUBLE PRECISION)),
			max(CAST(used.value->>4 AS BIGINT)), max(CAST(used.value->>5 AS BIGINT))
		FROM `
	addUserUsageEnd = ` AS used GROUP BY 1, 2, 3 ORDER BY 1, 2, 3
		ON CONFLICT (tenant, principal, day) DO UPDATE SET
			tokens = user_usage.tokens + excluded.tokens, cost = user_usage.cost + excluded.cost, changed_at = excluded.changed_at`
)

// addUserUsage returns the statement that adds rows of userUsageRow to the table user_usage.
func addUserUsage(dialect Dialect, rows [][]any) Statement {
	encoded, _ := json.Marshal(rows) // all numbers were parsed from JSON
	return Statement{
		SQL:  addUserUsageFrom + dialect.Pick(`json_each($1)`, `jsonb_array_elements(CAST($1 AS jsonb))`) + addUserUsageEnd,
		Args: []any{string(encoded)},
	}
}

// userUsageRow returns the usage of a record's model request as an array for addUserUsageFrom: the Run's ID, the day,
// the tokens, the cost, the time and the expiry. It returns nil if no budget per user applied to the request.
func userUsageRow(runID string, record journal.Stored) []any {
	if !gjson.GetBytes(record.Body, "per_user").Bool() {
		return nil
	}
	usage := gjson.GetBytes(record.Body, "usage")
	tokens := int64(0)
	for _, key := range []string{"input", "output", "cache_read", "cache_write"} {
		tokens += tokenCount(usage, key)
	}
	at := time.Unix(0, record.At)
	return []any{runID, usageDay(at), tokens, gjson.GetBytes(record.Body, "cost").Float(), record.At, totals.Month(at).Expiry().UnixNano()}
}

// userBalanceTables returns the tables mine and mine_held, to follow FROM. Their columns are those of selectBalance, with
// the same parameters, but for the user whose principal is the given SQL expression.
func userBalanceTables(principal, join string) string {
	return join + ` (SELECT CAST(coalesce(sum(tokens) FILTER (WHERE day = $2), 0) AS BIGINT) AS my_day_tokens,
			coalesce(sum(cost) FILTER (WHERE day = $2), 0) AS my_day_cost,
			CAST(coalesce(sum(tokens), 0) AS BIGINT) AS my_month_tokens, coalesce(sum(cost), 0) AS my_month_cost
			FROM psych_journal.user_usage WHERE tenant = $1 AND principal = ` + principal + ` AND day BETWEEN $3 AND $4) AS mine` +
		join + ` (SELECT CAST(coalesce(sum(tokens), 0) AS BIGINT) AS my_held_tokens, coalesce(sum(cost), 0) AS my_held_cost
			FROM psych_journal.usage_reservations AS held WHERE tenant = $1
				AND (SELECT principal FROM psych_journal.runs WHERE run_id = held.run_id) = ` + principal + `) AS mine_held`
}

// selectUserBalance is selectBalance followed by the same six columns for the user $5.
var selectUserBalance = selectBalance + userBalanceTables(`$5`, `,`)

// insertFittingUsers is insertFitting for a tenant with a budget per user. It first removes from the list the
// reservations whose user has nothing left, so that those do not count against the others. $14 holds the principals,
// and the limits of a user follow it.
var insertFittingUsers = `WITH ` + balanceTable + `,
	listed AS (
		SELECT *, coalesce(sum(tokens) OVER earlier, 0) AS my_earlier_tokens, coalesce(sum(cost) OVER earlier, 0) + 1e-9 AS my_earlier_cost
		FROM unnest($5::text[], $6::bigint[], $7::text[], $8::bigint[], $9::float8[], $14::text[])
			WITH ORDINALITY AS one (run_id, seq, owner, tokens, cost, principal, n)
		WINDOW earlier AS (PARTITION BY principal ORDER BY n ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)),
	permitted AS (
		SELECT run_id, seq, owner, tokens, cost, n FROM listed` + userBalanceTables(`listed.principal COLLATE "C"`, `, LATERAL`) + `
		WHERE principal = '' OR (my_earlier_tokens + my_held_tokens + my_day_tokens < $15::bigint
			AND my_earlier_cost + my_held_cost + my_day_cost < $16::float8
			AND my_earlier_tokens + my_held_tokens + my_month_tokens < $17::bigint
			AND my_earlier_cost + my_held_cost + my_month_cost < $18::float8) IS NOT FALSE),
	` + insertFittingFrom + `permitted` + insertFittingEnd

func (s internal) UserUsage(ctx context.Context, scope messages.Scope, after totals.UserUsage, limit int) ([]totals.UserUsage, error) {
	scan := func(row Row) (usage totals.UserUsage, err error) {
		err = row.Scan(&usage.Principal, &usage.Day, &usage.Tokens, &usage.Cost)
		usage.Spend = usage.Add(journal.Spend{}) // this rounds the cost
		return usage, err
	}
	return Select(forTenant(ctx, scope.Tenant), s.since(6), scan, `SELECT principal, day, tokens, cost FROM psych_journal.user_usage
		WHERE tenant = $1 AND (principal, day) > ($2, $3) AND `+ofPrincipal(scope, 4)+` ORDER BY principal, day LIMIT $5`,
		scope.Tenant, after.Principal, after.Day, scope.Principal, limit)
}
