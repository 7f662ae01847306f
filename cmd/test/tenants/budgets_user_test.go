package tenants_test

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
)

func dailyPerUser(cost float64) map[string]psych.Tenant {
	return map[string]psych.Tenant{"*": {Budget: model.Budget{PerUser: model.UserBudget{Daily: model.Allowance{MaxCost: &cost}}}}}
}

// testUserBudget starts many Runs of ann in two processes. Each request costs 0.1, and reserves a little more than 0.15.
func testUserBudget(t *testing.T, open opener) {
	const short = "model: {model: m, max_output_tokens: 500}"
	var sent atomic.Int32
	release := make(chan struct{})
	held := func(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
		if request.Principal == acme.Principal {
			sent.Add(1)
			<-release
		}
		return respond(ctx, request, nil)
	}
	budgetWait(t, start(t, newRuntime(t, respond, psych.Options{Store: open()}), acme, plain), "") // this precedes the budget
	var runtime *psych.Runtime
	var runs []*psych.Run
	for range 2 {
		runtime = newRuntime(t, held, psych.Options{Store: open(), Tenants: dailyPerUser(0.45)})
		for range 6 {
			runs = append(runs, start(t, runtime, acme, short))
		}
	}
	harness.Eventually(t, "three requests are in flight", func() bool { return sent.Load() >= 3 })
	budgetWait(t, start(t, runtime, bob, short), "") // ann's waiting Runs do not hold up his
	close(release)
	completed := 0
	for _, run := range runs {
		_, err := run.Wait(t.Context())
		switch {
		case err == nil:
			completed++
		case failure.KindOf(err) != exceeded || !strings.Contains(err.Error(), "the user reached budget.per_user.daily.max_cost (used 0.5 of 0.45); raise the budget or retry after 2"):
			t.Errorf("a Run failed with %v", err)
		}
	}
	if sent.Load() != 5 || completed != 5 {
		t.Errorf("%d requests were sent and %d Runs completed, want 5", sent.Load(), completed)
	}
	for range 6 {
		budgetWait(t, start(t, runtime, psych.Scope{Tenant: "acme"}, short), "")
	}
	budgetWait(t, start(t, runtime, bob, "model: {model: unpriced}"), exceeded)
	check(t, runtime.SetTenants(dailyPerUser(0.6)))
	budgetWait(t, start(t, runtime, acme, plain), "")
	budgetWait(t, start(t, runtime, acme, plain), exceeded)
}

// testUserGroups reserves 100 tokens for each Run of a group. Each user may use 200 a day, and ann has used them.
func testUserGroups(t *testing.T, open opener) {
	store := open().(*postgres.Store)
	budgetMust(store.Renew(t.Context(), "owner", time.Hour))
	used := journal.ModelCallDiscarded{Model: "m", Usage: tokens(190, 10), PerUser: true}
	write(t, store, "earlier", 0, january31, budgetStarted(acme), used)
	var group []journal.Reservation
	for i, principal := range []string{"ann", "ann", "bob", "bob", "bob", "", "", "", "cho"} {
		id := fmt.Sprint("run", i)
		write(t, store, id, 0, january31, budgetStarted(psych.Scope{Tenant: "acme", Principal: principal}))
		group = append(group, journal.Reservation{
			Tenant: "acme", Principal: principal, RunID: id, Owner: "owner", Seq: 1, At: january31, Spend: journal.Spend{Tokens: 100},
		})
	}
	budget := model.Budget{Daily: model.Allowance{MaxTokens: new(int64(700))}}
	budget.PerUser.Daily.MaxTokens = new(int64(200))
	want := []bool{false, false, true, true, false, true, true, true, false}
	if got := budgetMust(store.ReserveWithin(t.Context(), budget, group)); !slices.Equal(got, want) {
		t.Errorf("stored %v, want %v", got, want)
	}
	budget.Daily = model.Allowance{}
	if got := budgetMust(store.ReserveWithin(t.Context(), budget, []journal.Reservation{group[4], group[8]})); !slices.Equal(got, []bool{false, true}) {
		t.Errorf("stored %v, want only cho's, because bob's budget is reserved", got)
	}
}

// testCountCall counts each of 20 calls twice, from two processes. Half of them list their totals in reverse order.
func testCountCall(t *testing.T, open opener) {
	counters := []storeext.Internal{storeext.Resolve(open()).Internal, storeext.Resolve(open()).Internal}
	day := totals.Day(time.Now())
	var working sync.WaitGroup
	for i := range 40 {
		call := totals.Call{Scope: acme, Key: fmt.Sprint(i / 2), At: time.Now(), Charges: []totals.Charge{
			{ID: totals.ID{Rule: "a", Period: day.Name}, Amount: 1, Max: 100, Expiry: day.Expiry()},
			{ID: totals.ID{Rule: "b", PerUser: true, Principal: "ann", Period: day.Name}, Amount: 10, Max: 75, Expiry: day.Expiry()},
		}}
		if i%4 < 2 {
			slices.Reverse(call.Charges)
		}
		working.Go(func() {
			if _, err := counters[i%2].CountCall(t.Context(), call); err != nil {
				t.Error(err)
			}
		})
	}
	working.Wait()
	list := func() []totals.Total {
		return budgetMust(counters[0].Totals(t.Context(), psych.Scope{Tenant: "acme"}, totals.ID{}, 10))
	}
	if got := list(); len(got) != 2 || got[0].Amount != 7 || got[1].Amount != 70 {
		t.Errorf("got the totals %+v, want 7 and 70", got)
	}
	correction := totals.Correction{Tenant: "acme", ID: list()[1].ID, Difference: -10, Audit: journal.AuditRecord{At: time.Now(), Tenant: "acme"}}
	var corrected atomic.Int32
	for i := range 10 { // the last three would make the total negative
		working.Go(func() {
			if _, err := counters[i%2].CorrectTotal(t.Context(), correction); err == nil {
				corrected.Add(1)
			}
		})
	}
	working.Wait()
	audit := budgetMust(storeext.Resolve(open()).Admin.AuditRecords(t.Context(), "acme", math.MaxInt64, 20))
	if got := list(); corrected.Load() != 7 || len(audit) != 7 || got[1].Amount != 0 {
		t.Errorf("%d corrections have left %d audit records and the totals %+v", corrected.Load(), len(audit), got)
	}
	for deleted := int64(1); deleted > 0; {
		deleted = budgetMust(counters[0].DeleteTotals(t.Context(), totals.Deletion{Scope: acme, Limit: 3}))
	}
	if got := list(); len(got) != 1 || got[0].Amount != 7 {
		t.Errorf("after the erasure of ann, got the totals %+v, want the tenant's", got)
	}
}

func TestBudgetRoute_ReportsAUsersRemainder(t *testing.T) {
	t.Parallel()
	runtime := newRuntime(t, respond, psych.Options{Store: harness.NewStore(t), Tenants: dailyPerUser(0.3)})
	for _, scope := range []psych.Scope{acme, bob, bob, budgetGlobex} {
		budgetWait(t, start(t, runtime, scope, plain), "")
	}
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: roles{}})
	for _, test := range []struct {
		role, query string
		status      int
		remaining   string
	}{
		{"user", "", 200, `{"cost":0.2}`},
		{"user", "principal=ann", 200, `{"cost":0.2}`},
		{"user", "principal=bob", 403, ""},
		{"approver", "principal=bob", 403, ""},
		{"admin", "principal=bob", 200, `{"cost":0.1}`},
		{"admin", "principal=cho", 200, `{"cost":0.3}`},
		{"admin", "tenant=globex&principal=gil", 403, ""},
		{"operator", "tenant=globex&principal=gil", 200, `{"cost":0.2}`},
		{"operator", "tenant=globex", 400, ""},
		{"admin", "principal=%00", 400, ""},
		{"admin", "user=bob", 400, ""},
	} {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/budget?"+test.query, nil)
		request.Header.Set("Authorization", "Bearer "+test.role)
		response := httptest.NewRecorder()
		api.ServeHTTP(response, request)
		body := gjson.Parse(response.Body.String())
		if response.Code != test.status || body.Get("daily.remaining").Raw != test.remaining || body.Get("monthly").Exists() {
			t.Errorf("%+v: got %d %s", test, response.Code, body)
		}
	}
}
