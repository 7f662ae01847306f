package sqljournal

import (
	"context"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// limitIdleTime is a PostgreSQL expression for a transaction that takes locks. If its process freezes, the server ends
// the session after 10 seconds, which releases them.
const limitIdleTime = `set_config('idle_in_transaction_session_timeout', '10s', true)`

// lockBudget takes a PostgreSQL advisory lock, so that only one transaction at a time reserves from a tenant's budget.
const lockBudget = `SELECT ` + limitIdleTime + `,
	pg_advisory_xact_lock(hashtext('psych budget'), hashtext($1))`

// dropReservations deletes those of a tenant's reservations that are no longer needed. A Run reserves part of the
// budget before each model request. The reservation has ended if any of these holds:
//
//   - The same Run ($2) is now reserving again, at the same or a later sequence number ($3).
//   - The Run's owner has appended a record since, such as the one with the request's usage, or the Run was deleted.
//   - The lease of the process that made the reservation has expired.
//
// Because the records decide this, a reservation ends atomically with the recording of its usage, and Append does no
// extra work. NOT IN reads the leases once, whereas NOT EXISTS would scan them for each reservation.
//
// The statement is incomplete: dropStatement adds the current time and the closing parentheses.
var dropReservations = `DELETE FROM psych_journal.usage_reservations AS held WHERE tenant = $1 AND (
	run_id = $2 AND seq <= $3
	OR coalesce((SELECT EXISTS (SELECT 1 FROM psych_journal.records
			WHERE run = runs.id AND seq > held.seq AND ` + isByOwner() + `)
		FROM psych_journal.runs WHERE run_id = held.run_id), true)
	OR held.owner NOT IN (SELECT owner FROM psych_journal.owners WHERE until > `

// isByOwner returns the SQL condition that a record was written by the process that owns its Run. It excludes the types
// that any process may append ([runlog.External]). It compares prefixes, because a stored type may end in a format tag.
func isByOwner() string {
	var conditions []string
	for _, kind := range runlog.External {
		conditions = append(conditions, `type NOT LIKE '`+string(kind)+`%'`)
	}
	return strings.Join(conditions, " AND ")
}

// selectBalance returns a tenant's tokens and cost for the day, for the month, and in open reservations. It runs after
// dropReservations, so the usage that a concurrent Append records may be counted both as usage and as a reservation,
// but is never missed.
const selectBalance = `SELECT * FROM
	(SELECT CAST(coalesce(sum(input + output + cache_read + cache_write) FILTER (WHERE day = $2), 0) AS BIGINT),
		coalesce(sum(cost) FILTER (WHERE day = $2), 0),
		CAST(coalesce(sum(input + output + cache_read + cache_write), 0) AS BIGINT), coalesce(sum(cost), 0)
		FROM psych_journal.usage_totals WHERE tenant = $1 AND day BETWEEN $3 AND $4) AS used,
	(SELECT CAST(coalesce(sum(tokens), 0) AS BIGINT), coalesce(sum(cost), 0)
		FROM psych_journal.usage_reservations WHERE tenant = $1) AS held`

// insertFitting is the statement that stores each reservation of a list, unless the budget is already used up. Three
// things count against the budget: the recorded usage, the stored reservations, and the earlier reservations in the
// list. A NULL limit is unlimited. A tiny margin is added to the costs, so that floating-point rounding never admits a
// request that [journal.Spend.Add] would not.
const insertFitting = `WITH ` + balanceTable + `, ` + insertFittingFrom +
	`unnest($5::text[], $6::bigint[], $7::text[], $8::bigint[], $9::float8[]) WITH ORDINALITY AS one (run_id, seq, owner, tokens, cost, n)` +
	insertFittingEnd

// These are the parts of insertFitting. The list goes between insertFittingFrom and insertFittingEnd.
const (
	balanceTable      = `balance (day_tokens, day_cost, month_tokens, month_cost, held_tokens, held_cost) AS (` + selectBalance + `)`
	insertFittingFrom = `wanted AS (
		SELECT *, coalesce(sum(tokens) OVER earlier, 0) AS earlier_tokens, coalesce(sum(cost) OVER earlier, 0) + 1e-9 AS earlier_cost
		FROM `
	insertFittingEnd = `
		WINDOW earlier AS (ORDER BY n ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING))
	INSERT INTO psych_journal.usage_reservations (tenant, run_id, seq, owner, tokens, cost)
	SELECT $1, run_id, seq, owner, tokens, cost FROM wanted, balance
	WHERE (earlier_tokens + held_tokens + day_tokens < $10::bigint AND earlier_cost + held_cost + day_cost < $11::float8
		AND earlier_tokens + held_tokens + month_tokens < $12::bigint AND earlier_cost + held_cost + month_cost < $13::float8) IS NOT FALSE
	ON CONFLICT DO NOTHING RETURNING run_id, seq`
)

// ReserveStatements returns the statements of a PostgreSQL transaction that stores those of the reservations that fit
// the budget. All reservations must have the same Tenant and At. The last statement returns the Run ID and sequence
// number of each one that it has stored.
//
// No statement depends on the response to an earlier one, so all can be sent in one round trip. Unlike
// [Store.ReserveUsage], the statements never replace a Run's existing reservation. An attempt that has timed out may
// still reach the server after its retry, and must not overwrite the retry's reservation.
func ReserveStatements(budget model.Budget, reservations []journal.Reservation) []Statement {
	n := len(reservations)
	tenant := reservations[0].Tenant
	at := reservations[0].At
	ids := make([]string, n)
	seqs := make([]int64, n)
	owners := make([]string, n)
	principals := make([]string, n)
	tokens := make([]int64, n)
	costs := make([]float64, n)
	for i, r := range reservations {
		ids[i] = r.RunID
		seqs[i] = r.Seq
		owners[i] = r.Owner
		principals[i] = r.Principal
		tokens[i] = r.Tokens
		costs[i] = r.Cost
	}
	month := usageMonth(at)
	insert := Statement{insertFitting, []any{
		tenant, usageDay(at), month + "-01", month + "-31", ids, seqs, owners, tokens, costs,
		budget.Daily.MaxTokens, budget.Daily.MaxCost, budget.Monthly.MaxTokens, budget.Monthly.MaxCost,
	}}
	if user := budget.PerUser; user != (model.UserBudget{}) {
		insert.SQL = insertFittingUsers
		insert.Args = append(insert.Args, principals, user.Daily.MaxTokens, user.Daily.MaxCost, user.Monthly.MaxTokens, user.Monthly.MaxCost)
	}
	return []Statement{
		{lockBudget, []any{tenant}},
		{dropStatement(Postgres), []any{tenant, "", int64(0)}},
		insert,
	}
}

func usageMonth(at time.Time) string { return at.UTC().Format("2006-01") }

func dropStatement(dialect Dialect) string {
	return dropReservations + dialect.Pick(`unixepoch('subsec') * 1000))`, `clock_timestamp()))`)
}

// ReserveUsage implements [journal.UsageLedger].
func (s *Store) ReserveUsage(ctx context.Context, r journal.Reservation, admit func(journal.Balance) bool) error {
	dialect := s.db.Dialect()
	return s.db.Write(forTenant(ctx, r.Tenant), func(ctx context.Context, tx Tx) error {
		if dialect == Postgres {
			if _, err := tx.Exec(ctx, lockBudget, r.Tenant); err != nil {
				return err
			}
		}
		if _, err := tx.Exec(ctx, dropStatement(dialect), r.Tenant, r.RunID, r.Seq); err != nil {
			return err
		}
		balance, err := readBalance(ctx, tx, r)
		if err != nil || !admit(balance) {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO psych_journal.usage_reservations (tenant, run_id, seq, owner, tokens, cost)
			VALUES ($1, $2, $3, $4, $5, $6)`, r.Tenant, r.RunID, r.Seq, r.Owner, r.Tokens, r.Cost)
		return err
	})
}

// readBalance returns the balance of a reservation's tenant and, if it names one, of its user.
func readBalance(ctx context.Context, q Querier, r journal.Reservation) (b journal.Balance, err error) {
	month := usageMonth(r.At)
	query := selectBalance
	args := []any{r.Tenant, usageDay(r.At), month + "-01", month + "-31"}
	columns := []any{&b.Day.Tokens, &b.Day.Cost, &b.Month.Tokens, &b.Month.Cost, &b.Reserved.Tokens, &b.Reserved.Cost}
	if r.Principal != "" {
		u := &journal.UserBalance{}
		b.User = u
		query = selectUserBalance
		args = append(args, r.Principal)
		columns = append(columns, &u.Day.Tokens, &u.Day.Cost, &u.Month.Tokens, &u.Month.Cost, &u.Reserved.Tokens, &u.Reserved.Cost)
	}
	err = q.Query(ctx, Into(columns...), query, args...)
	return b, err
}
