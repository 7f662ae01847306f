package policy_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func dailyRefunds(limit float64, per string, then journal.Verdict) approval.Rule {
	total := &approval.Total{Of: "args.amount", Max: &limit, Per: per, Period: "day"}
	return approval.Rule{Name: "daily-" + per, Tools: []string{"shop__refund"}, Total: total, Then: then}
}

// runAs runs a script as one of acme's users, and returns the results of its calls.
func (s *till) runAs(n *node, principal, input string) string {
	s.t.Helper()
	id := n.wait(n.runtime.Start(s.t.Context(), psych.Scope{Tenant: "acme", Principal: principal}, s.version, input))
	return only[journal.RunFinished](n, id).Text
}

func TestTotal_CannotBeSplit(t *testing.T) {
	t.Parallel()
	s := newTill(t, !testenv.IsQuick())
	options := psych.Options{Store: harness.NewStore(t)}
	rule := dailyRefunds(250, "user", journal.VerdictDeny)
	nodes := []*node{s.start(options, rule), s.start(options, rule)}
	refund := refundOf(10)
	five := slices.Repeat([]string{refund}, 5)
	inputs := []string{harness.Script(five), inTurns(five...), harness.Script([]string{viaHelper(five...), viaHelper(five...)})}
	if s.sandbox {
		inputs = append(inputs, inTurns(viaProgram(five...)))
	}
	var working sync.WaitGroup
	for _, n := range nodes {
		for _, input := range inputs {
			working.Go(func() { n.run(s.version, input) })
		}
		for range 3 {
			working.Go(func() { n.call(client{token: "ann", spec: "agent"}, "shop__refund", `{"amount":10}`) })
		}
	}
	working.Wait()
	s.wantRefunds(slices.Repeat([]float64{10}, 25)...)
}

func TestTotal_CountsWhatIsSent(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, dailyRefunds(250, "user", journal.VerdictAsk))
		id := n.run(s.version, inTurns(`shop__refund {"amount":100,"lose":true}`, refundOf(200), refundOf(150), refundOf(5), refundOf(1)))
		wantContains(t, n.held(id, "daily-user").Because, "adding 200 would exceed the limit of 250 per user and day, of which 100 is used", "resets at 2000-01-02T00:00:00Z")
		wantContains(t, n.held(n.decideAndResume(id, false), "daily-user").Because, "adding 5 ", "250 is used")
		n.decideAndResume(id, true, psych.WithArguments([]byte(`{"amount":7}`)))
		wantContains(t, n.held(id, "daily-user").Because, "257 is used")
		n.decideAndResume(id, false)
		check(t, n.runtime.Runs().Delete(t.Context(), id, "ann"))
		wantContains(t, n.held(n.run(s.version, inTurns(refundOf(1))), "daily-user").Because, "257 is used")
		s.runAs(n, "bob", inTurns(refundOf(250)))
		s.wantRefunds(100, 150, 7, 250)
	})
}

func TestTotal_DeniesEvenAfterAnApproval(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Selectors: []string{"@write"}}}
		n := s.start(options, dailyRefunds(250, "user", journal.VerdictDeny))
		first := n.run(s.version, inTurns(refundOf(200)))
		second := n.run(s.version, inTurns(refundOf(100)))
		n.decideAndResume(second, true) // the first call is still held, so it does not count
		wantContains(t, only[journal.RunFinished](n, n.decideAndResume(first, true)).Text, "denied by the rule daily-user")
		wantContains(t, s.runAs(n, "ann", inTurns(refundOf(151))), "denied by the rule daily-user") // no approver is troubled
		s.wantRefunds(100)
	})
}

func TestTotal_AddsToAllTotalsOrNone(t *testing.T) {
	for _, durable := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			// The tenant's own rule has the name of a top-level one, but its own total. It counts the calls that it selects.
			own := approval.Rule{Name: "daily-user", When: "args.amount == 0", Then: journal.VerdictDeny}
			own.Total = &approval.Total{Max: new(1.0), Per: "user", Period: "month"}
			options := psych.Options{Tenants: map[string]psych.Tenant{"acme": {Rules: []approval.Rule{own}}}}
			if durable {
				options.Store = harness.NewStore(t)
			}
			n := s.start(options, dailyRefunds(0.3, "user", journal.VerdictDeny), dailyRefunds(0.7, "tenant", journal.VerdictDeny))
			s.runAs(n, "ann", inTurns(refundOf(0.1), refundOf(0.2), refundOf(0.000001), refundOf(0), refundOf(0)))
			s.runAs(n, "", inTurns(refundOf(0.25)))
			s.runAs(n, "", inTurns(refundOf(0.06)))
			refused := s.runAs(n, "bob", inTurns(refundOf(0.2), refundOf(0.15)))
			if wantContains(t, refused, "limit of 0.7 per tenant and day"); strings.Contains(refused, "is used") {
				t.Errorf("the model learns the tenant's total: %s", refused)
			}
			s.wantRefunds(0.1, 0.2, 0, 0.25, 0.15)
		})
	}
}

func TestTotal_AppliesToAnAmountThatIsInvalid(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		rule := dailyRefunds(250, "user", journal.VerdictAsk)
		rule.Total.Of = "has(args.divisor) ? double(args.amount) / double(args.divisor) : args.amount"
		n := s.start(psych.Options{Store: harness.NewStore(t)}, rule)
		for _, amount := range []string{"-500", `"5"`, "null", `1,"divisor":0`, `0,"divisor":0`} {
			id := n.run(s.version, inTurns(refundOf(amount)))
			wantContains(t, n.held(id, rule.Name).Because, "its amount could not be evaluated")
			n.decideAndResume(id, true)
		}
		wantContains(t, n.held(n.run(s.version, inTurns(refundOf(1e300))), rule.Name).Because, "of which 0 is used")
	})
}

func TestTotal_StartsAgainInTheNextPeriod(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := psych.Options{Store: harness.NewStore(t)}
		monthly := dailyRefunds(400, "tenant", journal.VerdictDeny)
		monthly.Total.Period = "month"
		for _, days := range []int{1, 30, 0} {
			n := s.start(options, dailyRefunds(250, "user", journal.VerdictDeny), monthly)
			_, err := n.runtime.Sweep(t.Context())
			check(t, err)
			s.runAs(n, "ann", inTurns(refundOf(250), refundOf(150)))
			check(t, n.runtime.Close(t.Context()))
			time.Sleep(time.Duration(days) * 24 * time.Hour)
		}
		s.wantRefunds(250, 150, 250)
	})
}

func TestLimits_AreRejectedByACustomStore(t *testing.T) {
	store := harness.NewStore(t)
	custom := struct {
		journal.Store
		journal.UsageLedger
	}{store, store.(journal.UsageLedger)}
	rules := []approval.Rule{dailyRefunds(1, "user", journal.VerdictDeny)}
	perUser := model.Budget{PerUser: model.UserBudget{Daily: model.Allowance{MaxTokens: new(int64(1))}}}
	plain := harness.Start(t, psych.Options{Store: custom})
	for name, options := range map[string]psych.Options{
		"total":          {Approvals: approval.Rules{Custom: rules}},
		"tenant's total": {Tenants: map[string]psych.Tenant{"acme": {Rules: rules}}},
		"per_user":       {Tenants: map[string]psych.Tenant{"acme": {Budget: perUser}}},
	} {
		options.Store = custom
		if _, err := psych.New(options); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s: New = %v", name, err)
		}
		if err := plain.Reload(options.Tenants, options.Approvals, options.Egress); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s: Reload = %v", name, err)
		}
	}
}

func TestTotal_HoldsTheCallWhileItsStoreIsUnavailable(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		path := filepath.Join(t.TempDir(), "psych.db")
		store := must(sqlite.Open(t.Context(), path))(t)
		t.Cleanup(func() { _ = store.Close() })
		db := must(sql.Open("sqlite", path+"?_pragma=busy_timeout(20000)"))(t)
		defer db.Close()
		s := newTill(t, false)
		n := s.start(psych.Options{Store: store})
		must(n.runtime.Admin().PutTenant(t.Context(), "acme", []byte("rules: [{name: one, total: {of: 2, max: 2, per: user, period: day}, then: deny}]"), ""))(t)

		must(db.ExecContext(t.Context(), "ALTER TABLE rule_totals RENAME TO unavailable"))(t)
		run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(1), refundOf(2))))(t)
		time.Sleep(time.Minute)
		s.wantRefunds()
		must(db.ExecContext(t.Context(), "ALTER TABLE unavailable RENAME TO rule_totals"))(t)
		n.wait(run, nil)
		s.wantRefunds(1)
	})
}

func TestTotal_DoesNotCheckAResentCallAgain(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		s.server.On(mcptest.CallOf("refund"), mcptest.TooMany("1").Times(2))
		n := s.start(psych.Options{Store: harness.NewStore(t)}, dailyRefunds(250, "user", journal.VerdictDeny))
		wantContains(t, s.runAs(n, "ann", inTurns(refundOf(200), refundOf(50), refundOf(1))), "of which 250 is used")
		s.wantRefunds(200, 50)
	})
}

func TestTotal_CountsTheRunsOfSchedules(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, dailyRefunds(250, "user", journal.VerdictDeny))
		n.runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": s.version} }})
		n.run(s.version, inTurns(refundOf(40)))
		schedules := n.runtime.Schedules(harness.Acme)
		id := must(schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: inTurns(refundOf(100)), Cron: "* * * * *"}))(t).ID
		var serving sync.WaitGroup
		serving.Go(func() { _ = n.runtime.Serve(t.Context()) })
		t.Cleanup(serving.Wait)
		time.Sleep(3*time.Minute + 15*time.Second)

		if recent := must(schedules.Get(t.Context(), id))(t).Recent; len(recent) != 3 {
			t.Errorf("the schedule has started %+v, want 3 Runs", recent)
		}
		wantContains(t, s.runAs(n, "ann", inTurns(refundOf(11))), "of which 240 is used")
		s.wantRefunds(40, 100, 100)
	})
}

func TestTotal_ShowsItsLimitIfTheCallCannotWait(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{}, dailyRefunds(250, "user", journal.VerdictAsk))
		run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(200), refundOf(100))))(t)
		result, err := run.Wait(t.Context())
		if err == nil || len(result.Refused) != 1 {
			t.Fatalf("the Run ended %+v, with the error %v", result, err)
		}
		wantContains(t, result.Refused[0].Error.Message, "requires approval", "limit of 250", "of which 200 is used")
		s.wantRefunds(200)
	})
}
