package sqljournal

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/messages"
)

// A counted call may turn out never to be sent. So counted_calls also has a receipt for each amount that a call has added to a
// total. The digest of such a row is a hash of the call's ID, a space, and the receipt as JSON.

// receipt is what a call has added to one total. Key keeps the rows of a call that was counted twice apart.
type receipt struct {
	totals.ID
	Millionths int64  `json:"millionths"`
	Key        string `json:"key"`
}

// insertReceipt returns the statement that stores how much a call has added to the total of one of its charges.
func insertReceipt(call totals.Call, charge totals.Charge, added totals.Amount) Query {
	stored := receipt{ID: charge.ID, Millionths: int64(added), Key: call.Key}
	stored.Principal = ""              // the row has it
	encoded, _ := json.Marshal(stored) // it has only strings, numbers and booleans
	return Query{Statement{
		`INSERT INTO psych_journal.counted_calls (tenant, principal, digest, changed_at, expires_at) VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING`,
		[]any{call.Scope.Tenant, call.Scope.Principal, callDigest(call.ID) + " " + string(encoded), call.At.UnixNano(), charge.Expiry.UnixNano()},
	}, Into()}
}

// ofCall selects the receipts of one call, given [receiptArgs]. "!" is the character after the space.
const ofCall = ` FROM psych_journal.counted_calls WHERE tenant = $1 AND principal = $2 AND digest > $3 AND digest < $4`

func receiptArgs(scope messages.Scope, id totals.CallID) []any {
	return []any{scope.Tenant, scope.Principal, callDigest(id) + " ", callDigest(id) + "!"}
}

func callDigest(id totals.CallID) string {
	digest := sha256.Sum256([]byte(id))
	return hex.EncodeToString(digest[:16])
}

// scanReceipt reads the column digest of one of a Scope's receipts.
func scanReceipt(row Row, scope messages.Scope) (receipt, error) {
	var digest string
	if err := row.Scan(&digest); err != nil {
		return receipt{}, err
	}
	var stored receipt
	_, encoded, _ := strings.Cut(digest, " ")
	if err := json.Unmarshal([]byte(encoded), &stored); err != nil {
		return receipt{}, err
	}
	if stored.PerUser {
		stored.Principal = scope.Principal
	}
	return stored, nil
}

func (s internal) CountedIn(ctx context.Context, scope messages.Scope, id totals.CallID) ([]totals.ID, error) {
	scan := func(row Row) (totals.ID, error) {
		stored, err := scanReceipt(row, scope)
		return stored.ID, err
	}
	return Select(forTenant(ctx, scope.Tenant), s.since(6), scan, HintIndexed+`SELECT digest`+ofCall, receiptArgs(scope, id)...)
}

func (s internal) UncountCalls(ctx context.Context, scope messages.Scope, ids []totals.CallID) error {
	ctx = forTenant(ctx, scope.Tenant)
	// Most calls were never counted, so read before taking the write lock.
	var counted []totals.CallID
	var reads []Query
	for _, id := range ids {
		reads = append(reads, Query{Statement{HintIndexed + `SELECT 1` + ofCall + ` LIMIT 1`, receiptArgs(scope, id)}, func(Row) error {
			counted = append(counted, id)
			return nil
		}})
	}
	err := s.since(6).Read(ctx, func(ctx context.Context, q Querier) error { return QueryAll(ctx, q, reads...) })
	if err != nil || len(counted) == 0 {
		return err
	}
	return s.db.Write(ctx, func(ctx context.Context, tx Tx) error {
		receipts, err := s.takeReceipts(ctx, tx, scope, counted)
		if err != nil {
			return err
		}
		slices.SortFunc(receipts, func(a, b receipt) int { return a.Compare(b.ID) }) // the order of [totals.Call.LockOrder]
		var updates []Query
		for _, taken := range receipts {
			// An operator may have lowered the total since.
			const subtract = `UPDATE psych_journal.rule_totals SET amount = CASE WHEN amount > $7 THEN amount - $7 ELSE 0 END` + whereTotal
			updates = append(updates, Query{Statement{subtract, append(totalArgs(scope.Tenant, taken.ID), taken.Millionths)}, Into()})
		}
		return QueryAll(ctx, tx, updates...)
	})
}

// takeReceipts deletes the receipts of calls and returns them, so that only one transaction gets each.
func (s internal) takeReceipts(ctx context.Context, tx Tx, scope messages.Scope, ids []totals.CallID) (receipts []receipt, _ error) {
	take := func(row Row) error {
		taken, err := scanReceipt(row, scope)
		if err != nil {
			return err
		}
		receipts = append(receipts, taken)
		return nil
	}
	var queries []Query
	if s.db.Dialect() == Postgres {
		queries = append(queries, Query{Statement{SQL: `SELECT ` + limitIdleTime}, Into(new(string))})
	}
	for _, id := range ids {
		queries = append(queries, Query{Statement{`DELETE` + ofCall + ` RETURNING digest`, receiptArgs(scope, id)}, take})
	}
	err := QueryAll(ctx, tx, queries...)
	return receipts, err
}
