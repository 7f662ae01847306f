package sqljournal

import (
	"context"
	"crypto/rand"
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/messages"
)

// totalKey lists the columns that identify a total within its tenant, in the order of [totals.ID.Compare].
const totalKey = `principal, per_user, rule, top_level, period`

func totalArgs(tenant string, id totals.ID) []any {
	return []any{tenant, id.Principal, flag(id.PerUser), id.Rule, flag(id.TopLevel), id.Period}
}

func flag(value bool) int64 {
	if value {
		return 1
	}
	return 0
}

// lockTotal creates a total if it is missing, locks it, and returns its amount.
const lockTotal = `INSERT INTO psych_journal.rule_totals (tenant, ` + totalKey + `, amount, changed_at, expires_at)
	VALUES ($1, $2, $3, $4, $5, $6, 0, $7, $8)
	ON CONFLICT (tenant, ` + totalKey + `) DO UPDATE SET changed_at = excluded.changed_at RETURNING amount`

const whereTotal = ` WHERE tenant = $1 AND principal = $2 AND per_user = $3 AND rule = $4 AND top_level = $5 AND period = $6`

// errNotCounted rolls back the transaction of a call whose charges do not fit, or that has already been counted.
var errNotCounted = errors.New("the call was not counted")

func (s internal) CountCall(ctx context.Context, call totals.Call) (used []totals.Amount, err error) {
	ctx = forTenant(ctx, call.Scope.Tenant)
	if call.CheckOnly {
		return s.readTotals(ctx, call)
	}
	err = s.db.Write(ctx, func(ctx context.Context, tx Tx) (err error) {
		used, err = s.lockTotals(ctx, tx, call)
		if err != nil {
			return err
		}
		if used == nil || !call.Fits(used) {
			return errNotCounted
		}
		var updates []Query
		for i, charge := range call.Charges {
			added := charge.AddedTo(used[i])
			args := append(totalArgs(call.Scope.Tenant, charge.ID), int64(used[i]+added))
			updates = append(updates, Query{Statement{`UPDATE psych_journal.rule_totals SET amount = $7` + whereTotal, args}, Into()})
			updates = append(updates, insertReceipt(call, charge, added))
		}
		return QueryAll(ctx, tx, updates...)
	})
	if errors.Is(err, errNotCounted) {
		return used, nil
	}
	return used, err
}

// lockTotals marks a call as counted, locks its totals, and returns their amounts. It returns nil if the call already
// had the mark.
func (s internal) lockTotals(ctx context.Context, tx Tx, call totals.Call) ([]totals.Amount, error) {
	var queries []Query
	if s.db.Dialect() == Postgres {
		queries = append(queries, Query{Statement{SQL: `SELECT ` + limitIdleTime}, Into(new(string))})
	}
	now := call.At.UnixNano()
	isNew := int64(0)
	queries = append(queries, Query{Statement{
		`INSERT INTO psych_journal.counted_calls (tenant, principal, digest, changed_at, expires_at) VALUES ($1, $2, $3, $4, $5)
			ON CONFLICT DO NOTHING RETURNING 1`,
		[]any{call.Scope.Tenant, call.Scope.Principal, call.Key, now, totals.Day(call.At).Expiry().UnixNano()},
	}, Into(&isNew)})
	used := make([]totals.Amount, len(call.Charges))
	for _, i := range call.LockOrder() {
		charge := call.Charges[i]
		args := append(totalArgs(call.Scope.Tenant, charge.ID), now, charge.Expiry.UnixNano())
		queries = append(queries, Query{Statement{lockTotal, args}, Into((*int64)(&used[i]))})
	}
	if err := QueryAll(ctx, tx, queries...); err != nil || isNew == 0 {
		return nil, err
	}
	return used, nil
}

// readTotals returns the amounts of a call's totals, or nil if the call has been counted.
func (s internal) readTotals(ctx context.Context, call totals.Call) ([]totals.Amount, error) {
	counted := int64(0)
	queries := []Query{{Statement{
		HintIndexed + `SELECT 1 FROM psych_journal.counted_calls WHERE tenant = $1 AND principal = $2 AND digest = $3`,
		[]any{call.Scope.Tenant, call.Scope.Principal, call.Key},
	}, Into(&counted)}}
	used := make([]totals.Amount, len(call.Charges))
	for i, charge := range call.Charges {
		read := Statement{HintIndexed + `SELECT amount FROM psych_journal.rule_totals` + whereTotal, totalArgs(call.Scope.Tenant, charge.ID)}
		queries = append(queries, Query{read, Into((*int64)(&used[i]))})
	}
	err := s.db.Read(ctx, func(ctx context.Context, q Querier) error { return QueryAll(ctx, q, queries...) })
	if err != nil || counted != 0 {
		return nil, err
	}
	return used, nil
}

func (s internal) CorrectTotal(ctx context.Context, correction totals.Correction) (amount totals.Amount, err error) {
	writeID := rand.Text()
	key := totalArgs(correction.Tenant, correction.ID)
	err = s.db.Write(forTenant(ctx, correction.Tenant), func(ctx context.Context, tx Tx) error {
		amount = -1
		read := HintIndexed + `SELECT amount FROM psych_journal.rule_totals` + whereTotal + s.db.Dialect().Pick("", " FOR UPDATE")
		if err := tx.Query(ctx, Into((*int64)(&amount)), read, key...); err != nil {
			return err
		}
		if amount < 0 {
			return totals.ErrNoTotal
		}
		corrected, audit := correction.Apply(amount)
		if _, isNew, err := s.writeAudit(ctx, tx, writeID, audit); err != nil || !isNew {
			return err
		}
		if corrected < 0 {
			return totals.ErrNegative
		}
		amount = corrected
		_, err := tx.Exec(ctx, `UPDATE psych_journal.rule_totals SET amount = $7`+whereTotal, append(key, int64(amount))...)
		return err
	})
	return amount, err
}

// ofPrincipal returns the condition that the column principal belongs to a Scope, whose principal is parameter n. An
// empty principal matches all.
func ofPrincipal(scope messages.Scope, n int) string {
	if scope.Principal == "" {
		return `principal >= $` + strconv.Itoa(n)
	}
	return `principal = $` + strconv.Itoa(n)
}

func (s internal) Totals(ctx context.Context, scope messages.Scope, after totals.ID, limit int) ([]totals.Total, error) {
	scan := func(row Row) (total totals.Total, err error) {
		var perUser, topLevel int64
		err = row.Scan(&total.Principal, &perUser, &total.Rule, &topLevel, &total.Period, (*int64)(&total.Amount))
		total.PerUser = perUser != 0
		total.TopLevel = topLevel != 0
		return total, err
	}
	return Select(forTenant(ctx, scope.Tenant), s.since(6), scan, `SELECT `+totalKey+`, amount FROM psych_journal.rule_totals
		WHERE tenant = $1 AND (`+totalKey+`) > ($2, $3, $4, $5, $6) AND `+ofPrincipal(scope, 7)+` ORDER BY `+totalKey+` LIMIT $8`,
		append(totalArgs(scope.Tenant, after), scope.Principal, limit)...)
}

// totalTables lists the tables that DeleteTotals deletes from, with their primary keys.
var totalTables = []struct{ name, key string }{
	{"psych_journal.rule_totals", "tenant, " + totalKey},
	{"psych_journal.counted_calls", "tenant, principal, digest"},
	{"psych_journal.user_usage", "tenant, principal, day"},
}

func (s internal) DeleteTotals(ctx context.Context, deletion totals.Deletion) (int64, error) {
	condition := `expires_at <= $2`
	args := []any{deletion.Limit, time.Now().UnixNano()}
	if scope := deletion.Scope; scope.Tenant != "" {
		before := int64(math.MaxInt64)
		if !deletion.ChangedBefore.IsZero() {
			before = deletion.ChangedBefore.UnixNano()
		}
		condition = `changed_at < $2 AND tenant = $3 AND ` + ofPrincipal(scope, 4)
		args = []any{deletion.Limit, before, scope.Tenant, scope.Principal}
	}
	for _, table := range totalTables {
		selected := ` FROM ` + table.name + ` WHERE ` + condition + ` LIMIT $1`
		// Most deployments have no such rows, so read before taking the write lock.
		found, err := Select(ctx, s.since(6), Value[int], `SELECT 1`+selected, args...)
		if err != nil {
			return 0, err
		}
		if len(found) == 0 {
			continue
		}
		deleted, err := Exec(ctx, s.db, `DELETE FROM `+table.name+` WHERE (`+table.key+`) IN (SELECT `+table.key+selected+`)`, args...)
		if deleted > 0 || err != nil {
			return deleted, err
		}
	}
	return 0, nil
}
