package policy_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// These tests cover what may change between the offer of a function's call and its claim.

func (b functionRun) wantRefused(amount int64, rule string) {
	b.t.Helper()
	b.wantClaim(amount, errcode.NotWaiting)
	if finished := b.outcome(amount); finished.Outcome != journal.OutcomeRefused || finished.Rule != rule {
		b.t.Errorf("call %d finished as %+v, want a refusal by %s", amount, finished, rule)
	}
}

func withFunctionSeries(t testing.TB) psych.Options {
	options := withSeries(harness.NewStore(t))
	options.Approvals.Series.Tools = []string{"client__pay"}
	return options
}

func TestClaim_NeedsItsSeriesToBeInForce(t *testing.T) {
	for name, change := range map[string]func(s *till, b *functionRun, options psych.Options){
		"End": func(s *till, b *functionRun, _ psych.Options) {
			b.execute(1)
			check(s.t, b.runtime.Runs().EndSeries(s.t.Context(), b.id))
		},
		"expiry": func(_ *till, b *functionRun, _ psych.Options) {
			time.Sleep(30 * time.Minute)
			b.execute(1) // it has its own approval
		},
		"an unknown outcome": func(_ *till, b *functionRun, _ psych.Options) {
			b.wantClaim(1, nil)
			b.report(1, journal.OutcomeUnknown)
		},
		"unlisted": func(s *till, b *functionRun, options psych.Options) {
			b.execute(1)
			options.Approvals.Series.Tools = nil
			b.node = s.startExact(options)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				options := withFunctionSeries(t)
				b := s.startBackend(s.startExact(options), "", []string{payOf("1"), payOf("2")})
				b.approve(1, psych.WithSeries(0, 0))
				b.wantOffered(1, 2)
				change(s, &b, options)
				b.wantRefused(2, gate.BySeries)
			})
		})
	}
}

// The first series is used up and replaced, the first result brings a label, and the last call is denied.
func TestClaim_KeepsTheCallsThatASeriesHasCounted(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		b := s.startBackend(s.startExact(withFunctionSeries(t)), "", []string{payOf("1"), payOf("2"), payOf("3"), payOf("4"), payOf("5")})
		b.approve(1, psych.WithSeries(1, 0))
		b.approve(3, psych.WithSeries(1, 0))
		check(t, b.runtime.Runs().Deny(t.Context(), b.id, b.callID(5), "cho", "no"))
		for amount := range int64(4) {
			b.execute(amount + 1)
			b.resume()
		}
		only[journal.RunFinished](b.node, b.id)
	})
}

func TestClaim_AppliesANewRuleThatAsks(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		over := func(name, condition string) approval.Rule {
			return approval.Rule{Name: name, When: condition, Then: journal.VerdictAsk}
		}
		options := psych.Options{Store: harness.NewStore(t)}
		calls := []string{payOf("101"), payOf("1"), payOf("50"), findOf("51")}
		b := s.startBackend(s.startExact(options, over("old", "args.amount > 100")), "", calls, []string{payOf("52")})
		b.approve(101)
		b.node = s.startExact(options, over("new", "args.amount > 10"))
		b.execute(101, 1)
		b.wantRefused(50, "new")
		b.wantRefused(51, "new")
		b.held(b.id, "new")
	})
}

// The model wanted both calls before it knew that the first was lost.
func TestClaim_IsNoRepeatOfItsOwnResponse(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		careful := approval.Rule{Name: "careful", When: "size(unknown) > 0", Then: journal.VerdictAsk}
		b := s.startBackend(s.startExact(psych.Options{Store: harness.NewStore(t)}, careful), "", []string{payOf("1"), payOf("2")})
		b.wantClaim(1, nil)
		b.report(1, journal.OutcomeUnknown)
		b.resume()
		b.execute(2)
	})
}

func TestClaim_CountsInANewTotalAndOnlyOnceInAnOldOne(t *testing.T) {
	total := func(name string, limit float64, then journal.Verdict) approval.Rule {
		rule := dailyRefunds(limit, "user", then)
		rule.Name = name
		rule.Tools = []string{"client__pay"}
		return rule
	}
	for name, test := range map[string]struct {
		then journal.Verdict
		open func(testing.TB) journal.Store
	}{
		"ask":  {journal.VerdictAsk, harness.NewStore},
		"deny": {journal.VerdictDeny, harness.NewStore},
		"postgres": {journal.VerdictDeny, func(t testing.TB) journal.Store {
			store := must(postgres.Open(t.Context(), postgrestest.Start(t).Database()))(t)
			t.Cleanup(func() { _ = store.Close() })
			return store
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTill(t, false)
			options := psych.Options{Store: test.open(t)}
			old := total("old", 131, journal.VerdictDeny)
			b := s.startBackend(s.startExact(options, old), "", []string{payOf("60"), payOf("61"), payOf("10")})
			b.node = s.startExact(options, old, total("new", 100, test.then))
			for _, amount := range []int64{60, 61, 10} {
				err := b.claim(amount)
				if (err != nil) != (amount == 61) {
					t.Fatalf("the claim of call %d returned %v", amount, err)
				}
				if err == nil {
					b.report(amount, journal.OutcomeOK)
				}
			}
			if finished := b.outcome(61); finished.Outcome != journal.OutcomeRefused || finished.Rule != "new" {
				t.Errorf("got %+v", finished)
			}
			stored := must(storeext.InternalOf(options.Store).Totals(t.Context(), harness.Acme, totals.ID{}, 10))(t)
			if len(stored) != 2 || stored[0].Amount.Float() != 70 || stored[1].Amount.Float() != 70 {
				t.Errorf("the totals are %+v", stored)
			}
		})
	}
}

// The store deletes a day's totals an hour after its end.
func TestClaim_OnALaterDayIsNotCountedAgain(t *testing.T) {
	for _, afterMidnight := range []time.Duration{time.Minute, 61 * time.Minute} {
		harness.Virtual(t, func(t testing.TB) {
			midnight := totals.Day(time.Now()).End
			time.Sleep(time.Until(midnight) - time.Minute)
			s := newTill(t, false)
			options := psych.Options{Store: harness.NewStore(t)}
			rule := dailyRefunds(100, "user", journal.VerdictDeny)
			rule.Tools = []string{"client__pay"}
			b := s.startBackend(s.startExact(options, rule), "", []string{payOf("60")})
			check(t, b.runtime.Close(t.Context()))

			time.Sleep(time.Until(midnight) + afterMidnight)
			for deleted := int64(1); deleted > 0; {
				deleted = must(storeext.InternalOf(options.Store).DeleteTotals(t.Context(), totals.Deletion{Limit: 100}))(t)
			}
			b.node = s.startExact(options, rule)
			b.execute(60)
			s.startBackend(b.node, "", []string{payOf("100")}).execute(100)
		})
	}
}
