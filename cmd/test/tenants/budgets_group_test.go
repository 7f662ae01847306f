package tenants_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
)

// testGroups reserves 100 tokens and 0.1 for each of four Runs. The tenant has used as much today and as much yesterday,
// and a fifth Run has reserved as much.
func testGroups(t *testing.T, open opener) {
	store, ctx, spend := open().(*postgres.Store), t.Context(), journal.Spend{Tokens: 100, Cost: 0.1}
	budgetMust(store.Renew(ctx, "owner", time.Hour))
	limit := func(n int64) model.Allowance { return model.Allowance{MaxTokens: &n} }
	for name, test := range map[string]struct {
		budget model.Budget
		stored int
	}{
		"plenty":         {model.Budget{Daily: limit(1e12)}, 4},
		"exactly used":   {model.Budget{Daily: limit(400)}, 2},
		"one token left": {model.Budget{Daily: limit(401)}, 3},
		"monthly tokens": {model.Budget{Daily: limit(1e12), Monthly: limit(401)}, 2},
		"daily cost":     {model.Budget{Daily: model.Allowance{MaxCost: new(0.4)}}, 2},
		"monthly cost":   {model.Budget{Monthly: model.Allowance{MaxCost: new(0.35)}}, 1},
		"nothing":        {model.Budget{Monthly: limit(0)}, 0},
	} {
		scope := psych.Scope{Tenant: name, Principal: "ann"}
		var group []journal.Reservation
		for i := range 6 {
			group = append(group, journal.Reservation{Tenant: name, RunID: fmt.Sprint(name, i), Owner: "owner", Seq: 1, At: january31, Spend: spend})
			write(t, store, group[i].RunID, 0, january31, budgetStarted(scope))
		}
		for _, r := range group[:2] {
			check(t, store.ReserveUsage(ctx, r, func(journal.Balance) bool { return true }))
		}
		used := journal.ModelCallDiscarded{Model: "m", Usage: tokens(90, 10), Cost: 0.1}
		write(t, store, group[0].RunID, 1, january31.AddDate(0, 0, -1), used) // this ends its reservation
		write(t, store, group[0].RunID, 2, january31, used)

		want := append(slices.Repeat([]bool{true}, test.stored), make([]bool, 4-test.stored)...)
		if got := budgetMust(store.ReserveWithin(ctx, test.budget, group[2:])); !slices.Equal(got, want) {
			t.Errorf("%s: stored %v, want %v", name, got, want)
		}
		if again := budgetMust(store.ReserveWithin(ctx, test.budget, group[2:])); slices.Contains(again, true) {
			t.Errorf("%s: a repeated attempt stored %v", name, again)
		}
		check(t, store.ReserveUsage(ctx, group[0], func(b journal.Balance) bool {
			if want := int64(100 * (test.stored + 1)); b.Reserved.Tokens != want {
				t.Errorf("%s: %d tokens are reserved, want %d", name, b.Reserved.Tokens, want)
			}
			return false
		}))
	}
	if _, err := store.ReserveWithin(ctx, model.Budget{}, []journal.Reservation{{Tenant: "acme"}, {Tenant: "globex"}}); err == nil {
		t.Error("a group of two tenants was accepted")
	}
}

// countingLedger is a custom store with its own ReserveUsage.
type countingLedger struct {
	*postgres.Store
	calls atomic.Int32
}

func (c *countingLedger) ReserveUsage(ctx context.Context, r journal.Reservation, admit func(journal.Balance) bool) error {
	c.calls.Add(1)
	return c.Store.ReserveUsage(ctx, r, admit)
}

func testOneRoundTrip(t *testing.T, url string) {
	relay, from := nettest.NewPostgresRelay(t, url), time.Now()
	store := budgetMust(postgres.Open(t.Context(), relay.URL))
	t.Cleanup(func() { store.Close() })
	plenty := model.Allowance{MaxCost: new(100.0)}
	tenants := map[string]psych.Tenant{"*": {Budget: model.Budget{Monthly: plenty, PerUser: model.UserBudget{Daily: plenty}}}}
	budgetWait(t, start(t, newRuntime(t, respond, psych.Options{Store: store, Tenants: tenants}), acme, plain), "")
	trips := slices.DeleteFunc(relay.Trips(from, time.Now()), func(trip nettest.Trip) bool {
		return !slices.ContainsFunc(trip.Statements, func(sql string) bool {
			return strings.Contains(sql, "psych budget") && !strings.HasPrefix(sql, "PREPARE")
		})
	})
	for _, trip := range trips { // a loaded machine may cause a retry
		if last := trip.Statements[len(trip.Statements)-1]; !strings.Contains(last, "INSERT INTO psych_journal.usage_reservations") {
			t.Errorf("the round trip that takes the lock does not store the reservation: %q", trip.Statements)
		}
	}
	if len(trips) == 0 {
		t.Error("the request was not reserved")
	}

	custom := &countingLedger{Store: store}
	budgetWait(t, start(t, newRuntime(t, respond, psych.Options{Store: custom, Tenants: tenants}), acme, plain), "")
	if custom.calls.Load() == 0 {
		t.Error("the ReserveUsage of a custom store was bypassed")
	}
}
