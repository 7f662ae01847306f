package tenants_test

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// january31 is the last second of January 31 in UTC, expressed in a time zone where it is already February.
var january31 = time.Date(2026, 2, 1, 0, 59, 59, 0, time.FixedZone("", 3600))

func budgetStarted(scope messages.Scope) journal.RunStarted {
	version := agent(plain)
	return journal.RunStarted{Spec: "a", Version: version.Hash(), Definition: version.Canonical(), Scope: scope}
}

// write appends entries twice, as a process does when it misses the response to its first append.
func write(t *testing.T, store journal.Store, id string, after int64, at time.Time, entries ...journal.Entry) {
	t.Helper()
	var records []journal.Record
	for i, entry := range entries {
		records = append(records, journal.Record{RunID: id, Seq: after + int64(i) + 1, At: at, Entry: entry})
	}
	check(t, store.Append(t.Context(), id, after, records))
	if store.Append(t.Context(), id, after, records) == nil {
		t.Fatal("the repeated append succeeded")
	}
}

func testTotals(t *testing.T, open opener) {
	store := open()
	ledger, ctx, midnight := store.(journal.UsageLedger), t.Context(), january31.Add(time.Second)
	usage := model.Usage{Input: new(int64(1)), Output: new(int64(20)), CacheRead: new(int64(300)), CacheWrite: new(int64(4000)), Reasoning: new(int64(5))}
	write(t, store, "r1", 0, january31, budgetStarted(acme), journal.ContextCompacted{Model: "m", Usage: usage, Cost: 0.1},
		journal.ModelCallFinished{Model: "m", Usage: usage, Cost: 0.2})
	write(t, store, "r1", 3, midnight, journal.ModelCallDiscarded{Endpoint: "e", Model: `"m'`, Usage: tokens(7, -1), Cost: 1e-9, UsageEstimated: true})
	write(t, store, "r2", 0, january31, budgetStarted(budgetGlobex), journal.ModelCallFinished{Model: "m", Usage: usage})
	write(t, store, "gateway", 0, january31, budgetStarted(acme), journal.ModelCallFinished{})
	write(t, store, "r1", 4, midnight, journal.RunFinished{State: journal.StateCompleted})
	budgetMust(store.(journal.Deleter).DeleteRun(ctx, "r1"))

	want := []journal.UsageTotal{{
		Tenant: "acme", Spec: "a", Endpoint: "default", Model: "m", Day: "2026-01-31", Requests: 2, InputTokens: 2, OutputTokens: 40,
		CacheReadTokens: 600, CacheWriteTokens: 8000, ReasoningTokens: 10, Spend: journal.Spend{Tokens: 8642, Cost: 0.3},
	}, {
		Tenant: "acme", Spec: "a", Endpoint: "e", Model: `"m'`, Day: "2026-02-01", Requests: 1, EstimatedRequests: 1, InputTokens: 7,
		Spend: journal.Spend{Tokens: 7, Cost: 1e-9},
	}}
	expect := func(query journal.UsageQuery, want []journal.UsageTotal) {
		t.Helper()
		query.Tenant, query.GroupBy = "acme", []string{"day", "tenant", "spec", "model"}
		if got := budgetMust(ledger.Usage(ctx, query)); !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	expect(journal.UsageQuery{}, want)
	expect(journal.UsageQuery{Until: midnight}, want[:1])
	expect(journal.UsageQuery{Since: midnight}, want[1:])
	for _, want := range []int64{1, 1, 0} {
		if got := budgetMust(ledger.DeleteUsage(ctx, "acme", 1)); got != want {
			t.Errorf("deleted %d rows, want %d", got, want)
		}
	}
	if left := total(t, store, ""); left.Tokens != 4321 {
		t.Errorf("got %+v, want only the other tenant's usage", left)
	}
}

func testReservations(t *testing.T, open opener) {
	store, ctx := open(), t.Context()
	reserve := func(id string, at time.Time, admit bool) (balance journal.Balance) {
		r := journal.Reservation{Tenant: "acme", RunID: id, Owner: id, Seq: 1, At: at, Spend: journal.Spend{Tokens: 100}}
		check(t, store.(journal.UsageLedger).ReserveUsage(ctx, r, func(b journal.Balance) bool { balance = b; return admit }))
		return balance
	}
	expect := func(at time.Time, day, month, reserved int64) {
		t.Helper()
		if b := reserve("other", at, false); b.Day.Tokens != day || b.Month.Tokens != month || b.Reserved.Tokens != reserved {
			t.Errorf("got %+v, want %d, %d and %d tokens", b, day, month, reserved)
		}
	}
	january30 := january31.AddDate(0, 0, -1)
	for _, id := range []string{"r1", "r2"} {
		budgetMust(store.Renew(ctx, id, time.Hour))
		write(t, store, id, 0, january30, budgetStarted(acme))
		reserve(id, january30, true)
		reserve(id, january30, true)
	}
	write(t, store, "r1", 1, january30, journal.CancelRequested{})
	expect(january30, 0, 0, 200)
	// Other processes write these records while the request is in flight. Their types have a format's tag.
	write(t, store, "r1", 2, january30, journal.MessageReceived{Input: "also this"}, journal.ChildChanged{Child: "c"},
		journal.Resumed{CallID: "a", Arguments: []byte("{}")})
	expect(january30, 0, 0, 200)
	write(t, store, "r1", 5, january30, journal.ModelCallDiscarded{Model: "m", Usage: tokens(3, 4)})
	expect(january30, 7, 7, 100)
	check(t, store.Leave(ctx, "r2"))
	expect(january31, 0, 7, 0)
	expect(january31.Add(time.Second), 0, 0, 0)
}

func testOutbox(t *testing.T, open opener) {
	store, ctx := open(), t.Context()
	outbox, queue, expiry := store.(journal.Outbox), journal.WebhookQueue{Tenant: "acme", Webhook: "a"}, january31.Add(time.Minute)
	write(t, store, "r1", 0, january31, budgetStarted(acme), journal.RunFinished{State: journal.StateFailed, Webhooks: "a b"})
	write(t, store, "r2", 0, january31, budgetStarted(budgetGlobex), journal.RunFinished{State: journal.StateFailed})
	if due := budgetMust(outbox.DueWebhooks(ctx, january31)); len(due) != 2 || !due[queue].Equal(january31) {
		t.Errorf("due queues: %v", due)
	}
	claim := func(now time.Time, want bool) journal.Delivery {
		t.Helper()
		delivery, found, err := outbox.ClaimDelivery(ctx, queue, now, now.Add(time.Minute))
		if err != nil || found != want {
			t.Fatalf("claimed: %v, %v; want %v", found, err, want)
		}
		return delivery
	}
	crashed := claim(january31, true)
	claim(january31, false)
	second := claim(expiry, true)
	check(t, outbox.RescheduleDelivery(ctx, crashed, january31))
	claim(expiry, false)
	second.Failures = 3
	check(t, outbox.RescheduleDelivery(ctx, second, january31))
	if third := claim(january31, true); third.ID != crashed.ID || third.Failures != 3 || third.Event.Data.Scope != acme {
		t.Errorf("got %+v after %+v", third, crashed)
	}
	first := budgetMust(outbox.Deliveries(ctx, acme, "", 1))
	if rest := budgetMust(outbox.Deliveries(ctx, acme, first[0].ID, 9)); len(rest) != 1 || rest[0].Webhook == first[0].Webhook {
		t.Errorf("pages: %+v, %+v", first, rest)
	}
	var deleted []int64
	for _, scope := range []messages.Scope{budgetGlobex, {Tenant: "acme", Principal: "bob"}, acme, {Tenant: "acme"}, acme} {
		deleted = append(deleted, budgetMust(outbox.DeleteDeliveries(ctx, scope, 1)))
	}
	if !slices.Equal(deleted, []int64{0, 0, 1, 1, 0}) {
		t.Errorf("deleted %v", deleted)
	}
}
