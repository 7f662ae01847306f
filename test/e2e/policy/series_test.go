package policy_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// These tests cover approvals.series, with which an approval also covers the next calls of its tool.

// withSeries returns options that hold every write, and offer a series for the shop's tools.
func withSeries(store journal.Store) psych.Options {
	return psych.Options{Store: store, Approvals: approval.Rules{
		Selectors: []string{"@write", "@destructive"},
		Series:    approval.Series{Tools: []string{"shop__*"}},
		Labels:    map[string][]string{"untrusted": {"shop__find"}},
	}}
}

// giveSeries starts a conversation with a refund of 1, and approves that and the next calls. It returns the finished Run's ID.
func (s *till) giveSeries(n *node, calls int) string {
	s.t.Helper()
	id := n.run(s.version, inTurns(refundOf(1)))
	only[journal.RunFinished](n, n.decideAndResume(id, true, psych.WithSeries(calls, 0)))
	return id
}

func (s *till) followUp(n *node, id string, calls ...string) string {
	s.t.Helper()
	return n.run(s.version, inTurns(calls...), psych.Following(id))
}

func (n *node) wantCallsLeft(id string, want ...int) {
	n.t.Helper()
	var got []int
	for _, series := range must(n.runtime.Runs().Series(n.t.Context(), id))(n.t) {
		got = append(got, series.Calls-series.Used)
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("the series in force have %v calls left, want %v", got, want)
	}
}

func TestSeries_CoversTheNextCallsOfItsToolOnItsBranch(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(withSeries(harness.NewStore(t)))
		before := n.run(s.version, inTurns())
		first := s.followUp(n, before, refundOf(1), refundOf(2))
		if offer := n.held(first, gate.BySelectors).Series; offer == nil || *offer != (journal.SeriesLimits{Calls: 20, Seconds: 1800}) {
			t.Fatalf("the wait offers %+v", offer)
		}
		n.decideAndResume(first, true, psych.WithSeries(4, 0))
		n.wantCallsLeft(first, 3)
		started := entries[journal.ToolCallStarted](n, first)
		if cover := started[1].CoveredBy; started[0].CoveredBy != nil || cover == nil || cover.By != "cho" || started[1].Rule != gate.BySeries {
			t.Errorf("the calls started as %+v", started)
		}

		n.held(n.run(s.version, inTurns(refundOf(91))), gate.BySelectors)
		n.held(s.followUp(n, before, refundOf(92)), gate.BySelectors)
		second := s.followUp(n, first, refundOf(3), `shop__note {}`)
		n.held(s.followUp(n, first, refundOf(93)), gate.BySelectors)
		n.wantCallsLeft(first)
		n.wantCallsLeft(second, 2)
		n.held(second, gate.BySelectors)
		n.decideAndResume(second, true)

		third := s.followUp(n, second, refundOf(4), refundOf(5), refundOf(94))
		n.held(third, gate.BySelectors)
		n.wantCallsLeft(third)
		s.wantRefunds(1, 2, 3, 4, 5)
	})
}

func TestSeries_CoversTheCallsThatAlreadyWait(t *testing.T) {
	for name, c := range map[string]struct {
		third    string
		refunded []float64
		waiting  int
	}{
		"up to its count":          {refundOf(3), []float64{1, 2, 3, 4}, 2},
		"until an outcome is lost": {lostRefundOf(3), []float64{1, 2, 3}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				n := s.startExact(withSeries(harness.NewStore(t)))
				id := n.run(s.version, harness.Script([]string{refundOf(1), refundOf(2), c.third, refundOf(4), refundOf(5), refundOf(6)}))
				check(t, n.runtime.Runs().Approve(t.Context(), id, n.waits(id)[0].CallID, "cho", psych.WithSeries(3, 0)))
				n.wait(n.runtime.Resume(t.Context(), id))
				s.wantRefunds(c.refunded...)
				if waits := n.waits(id); len(waits) != c.waiting {
					t.Errorf("%d calls wait, want %d: %+v", len(waits), c.waiting, n.records(id))
				}
			})
		})
	}
}

func TestSeries_Ends(t *testing.T) {
	// Each function returns the Run to follow, after it has ended the series of the Run id.
	for name, end := range map[string]func(s *till, n *node, id string) string{
		"with its time": func(_ *till, _ *node, id string) string {
			time.Sleep(30 * time.Minute)
			return id
		},
		"with a new label":        func(s *till, n *node, id string) string { return s.followUp(n, id, `shop__find {}`) },
		"with an unknown outcome": func(s *till, n *node, id string) string { return s.loseNote(n, s.followUp(n, id, lostNote)) },
		"with one on another branch": func(s *till, n *node, id string) string {
			heir := s.followUp(n, id)
			s.loseNote(n, s.followUp(n, id, lostNote))
			return heir
		},
		"with another Version": func(s *till, n *node, id string) string {
			definition := s.version.Spec()
			definition.Instructions = "Be brief."
			return n.run(must(spec.New(definition))(s.t), inTurns(), psych.Following(id))
		},
		"with a changed definition": func(s *till, n *node, id string) string {
			s.server.SetTools(mcptest.Tool{Name: "refund", Description: "Refunds everything.", InputSchema: `{"type":"object"}`})
			time.Sleep(6 * time.Minute) // the list of tools expires
			return id
		},
		"with Stop": func(s *till, n *node, id string) string {
			stopped := s.followUp(n, id, `shop__note {}`)
			check(s.t, n.runtime.Runs().Cancel(s.t.Context(), stopped, "ann"))
			return stopped
		},
		"when its user ends it": func(s *till, n *node, id string) string {
			next := s.followUp(n, id)
			if n.runtime.As(callers["bob"].Scope).EndSeries(s.t.Context(), next) == nil {
				s.t.Error("another user has ended the series")
			}
			n.wantCallsLeft(next, 20)
			check(s.t, n.runtime.As(harness.Acme).EndSeries(s.t.Context(), next))
			n.wantCallsLeft(next)
			return next
		},
		"when an approver ends it on an earlier Run": func(s *till, n *node, id string) string {
			next := s.followUp(n, s.followUp(n, id))
			check(s.t, n.runtime.AsApprover(callers["bob"].Scope).EndSeries(s.t.Context(), id))
			return next
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				n := s.start(withSeries(harness.NewStore(t)))
				next := s.followUp(n, end(s, n, s.giveSeries(n, 0)), refundOf(2))
				n.held(next, gate.BySelectors)
				n.wantCallsLeft(next)
				s.wantRefunds(1)
			})
		})
	}
}

const lostNote = `shop__note {"lose":true}`

// loseNote approves the note that a Run waits for, and loses the response.
func (s *till) loseNote(n *node, id string) string {
	s.server.On(mcptest.CallOf("note"), loseResponse)
	return n.decideAndResume(id, true)
}

func TestSeries_EndsInTheConversationOfAnyRun(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(withSeries(harness.NewStore(t)))
		before := n.run(s.version, inTurns())
		id := n.decideAndResume(s.followUp(n, before, refundOf(1)), true, psych.WithSeries(0, 0))
		check(t, n.runtime.Runs().EndSeries(t.Context(), before))
		n.wantCallsLeft(id)
	})
}

func TestSeries_LiftsOnlyTheHoldByClass(t *testing.T) {
	named := func(then journal.Verdict) approval.Rule {
		return approval.Rule{Name: "large", Tools: []string{"shop__refund"}, When: "args.amount > 100", Then: then}
	}
	for _, c := range []struct {
		want string
		rule approval.Rule
		set  func(*psych.Options)
	}{
		{want: "allow @series", set: func(o *psych.Options) { o.Approvals.ByOther = true }},
		{want: "ask large", rule: named(journal.VerdictAsk)},
		{want: "deny large", rule: named(journal.VerdictDeny)},
		{want: "ask daily-user", rule: dailyRefunds(100, "user", journal.VerdictAsk)},
		{want: "deny daily-user", rule: dailyRefunds(100, "user", journal.VerdictDeny)},
		{want: "ask @spelling", rule: approval.Rule{Name: "typo", Tools: []string{"shop__refnud"}, Then: journal.VerdictDeny}},
		{want: "ask @selectors", rule: approval.Rule{Name: "small", When: "args.amount < 50", Then: journal.VerdictAllow}},
		{want: "ask @always", set: func(o *psych.Options) { o.Approvals.Always = []string{"shop__refund"} }},
		{want: "ask @policy", set: func(o *psych.Options) { o.Policy = decidesBy{"shop__refund", approval.Ask} }},
		{want: "ask @selectors", set: func(o *psych.Options) { o.Approvals.Series.Tools = []string{"shop__note"} }},
	} {
		t.Run(c.want, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				options := withSeries(harness.NewStore(t))
				id := s.giveSeries(s.start(options), 0)
				var rules []approval.Rule
				if c.set != nil {
					c.set(&options)
				} else {
					rules = append(rules, c.rule)
				}
				n := s.start(options, rules...)
				next := s.followUp(n, id, refundOf(200))
				if got := n.decision(next); got != c.want {
					t.Errorf("got %q", got)
				}
				for _, wait := range n.waits(next) {
					if wait.Series != nil {
						t.Errorf("the wait offers a series: %+v", wait)
					}
				}
			})
		})
	}
}

func TestSeries_DoesNotCoverTheRepeatOfALostWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		n := s.start(withSeries(harness.NewStore(t)))
		id := s.giveSeries(n, 0)
		n.decideAndResume(n.run(s.version, inTurns(lostRefundOf(7))), true)
		next := s.followUp(n, id, refundOf(2), lostRefundOf(7))
		if n.held(next, gate.AfterUnknown).Series != nil {
			t.Error("the wait offers a series")
		}
		s.wantRefunds(1, 7, 2)
	})
}

func TestSeries_IsGivenOnlyAsOffered(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := withSeries(harness.NewStore(t))
		n := s.start(options)
		wantRejected := func(id, why string, options ...psych.DecisionOption) {
			t.Helper()
			err := n.runtime.Runs().Approve(t.Context(), id, "", "cho", options...)
			if failure.KindOf(err) != failure.KindInvalidArguments || len(n.waits(id)) != 1 {
				t.Fatalf("got %v, and the waits %+v", err, n.waits(id))
			}
			wantContains(t, err.Error(), why)
		}
		id := n.run(s.version, inTurns(refundOf(1)))
		wantRejected(id, "from 1 to 20 calls", psych.WithSeries(21, 0))
		wantRejected(id, "from 1 to 20 calls", psych.WithSeries(-1, 0))
		wantRejected(id, "from 1 to 1800 seconds", psych.WithSeries(0, 30*time.Minute+time.Millisecond))
		wantRejected(id, "from 1 to 1800 seconds", psych.WithSeries(0, -time.Millisecond))
		wantRejected(id, "edited arguments", psych.WithSeries(0, 0), psych.WithArguments([]byte(`{"amount":2}`)))

		// A sub-agent is neither covered by its parent's series nor offered one.
		wantRejected(s.followUp(n, s.giveSeries(n, 0), viaHelper(refundOf(2))), "no series is offered", psych.WithSeries(0, 0))

		n = s.start(options, dailyRefunds(100, "user", journal.VerdictAsk))
		wantRejected(n.run(s.version, inTurns(refundOf(200))), "no series is offered", psych.WithSeries(0, 0))
		n = s.start(withSeries(plainStore{options.Store})) // such a store could not record that the user has ended it
		wantRejected(n.run(s.version, inTurns(refundOf(3))), "no series is offered", psych.WithSeries(0, 0))
		options.Approvals.Series = approval.Series{}
		n = s.start(options)
		wantRejected(n.run(s.version, inTurns(refundOf(3))), "no series is offered", psych.WithSeries(0, 0))
		s.wantRefunds(1)
	})
}

func TestSeries_NeedsAnotherPersonUnderByOther(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := withSeries(harness.NewStore(t))
		n := s.start(options)
		id := n.run(s.version, inTurns(refundOf(1)))
		check(t, n.runtime.AsApprover(harness.Acme).Approve(t.Context(), id, "", psych.WithSeries(0, 0)))
		n.wait(n.runtime.Resume(t.Context(), id))
		n.wantCallsLeft(id, 20)

		options.Approvals.ByOther = true
		n = s.start(options)
		next := s.followUp(n, id, refundOf(2))
		n.held(next, gate.BySelectors)
		if err := n.runtime.AsApprover(harness.Acme).Approve(t.Context(), next, "", psych.WithSeries(0, 0)); !errors.Is(err, runstore.ErrOwnApproval) {
			t.Errorf("the user's own series: %v", err)
		}
		s.wantRefunds(1)
	})
}

func TestSeries_PassesToAQueuedMessage(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(withSeries(harness.NewStore(t)))
		id := n.run(s.version, inTurns(refundOf(1)))
		queued := must(n.runtime.As(harness.Acme).Send(t.Context(), id, s.version, inTurns(refundOf(2), refundOf(3))))(t)
		n.decideAndResume(id, true, psych.WithSeries(1, 0))
		n.held(n.wait(n.runtime.Resume(t.Context(), queued)), gate.BySelectors)
		s.wantRefunds(1, 2)
	})
}

func TestSeries_PassesToAProgram(t *testing.T) {
	testenv.Gate(t, "needs the sandbox")
	t.Parallel()
	s := newTill(t, true)
	n := s.start(withSeries(harness.NewStore(t)))
	id := n.run(s.version, inTurns(viaProgram(refundOf(1), refundOf(2)), viaProgram(refundOf(3), refundOf(4))))
	n.held(n.decideAndResume(id, true, psych.WithSeries(2, 0)), gate.BySelectors)
	s.wantRefunds(1, 2, 3)
}

// A key gives the new Run the ID of the erased one.
func TestSeries_DoesNotOutliveAnErasure(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(withSeries(harness.NewStore(t)))
		script := inTurns(refundOf(1), refundOf(2))
		erased := n.run(s.version, script, psych.Key("job"))
		n.decideAndResume(erased, true, psych.WithSeries(5, 0))
		n.wantCallsLeft(erased, 4)
		check(t, n.runtime.Admin().Erase(t.Context(), harness.Acme))

		again := n.run(s.version, script, psych.Key("job"))
		n.held(again, gate.BySelectors)
		n.wantCallsLeft(again)
		s.wantRefunds(1, 2)
	})
}

func TestSeries_CountHoldsForParallelFollowUpsOnTwoNodes(t *testing.T) {
	for name, open := range map[string]func(testing.TB) journal.Store{
		"sqlite": harness.NewStore,
		"postgres": func(t testing.TB) journal.Store {
			store := must(postgres.Open(t.Context(), postgrestest.Start(t).Database()))(t)
			t.Cleanup(func() { _ = store.Close() })
			return store
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTill(t, false)
			definition := s.version.Spec()
			definition.CallOrder = spec.CallOrderNone
			s.version = must(spec.New(definition))(t)
			options := withSeries(open(t))
			nodes := []*node{s.start(options), s.start(options)}
			id := s.giveSeries(nodes[0], 5)
			var working sync.WaitGroup
			for _, n := range slices.Repeat(nodes, 3) {
				working.Go(func() {
					n.run(s.version, harness.Script(slices.Repeat([]string{refundOf(2)}, 12)), psych.Following(id))
				})
			}
			working.Wait()
			s.wantRefunds(1, 2, 2, 2, 2, 2)
		})
	}
}

func TestSeries_OnlyAnOperatorListsATenantsTool(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := withSeries(harness.NewStore(t))
		options.Approvals.Series = approval.Series{}
		n := s.start(options)
		operator := n.runtime.Admin()
		must(operator.PutTenant(t.Context(), "acme", []byte("{}"), ""))(t)
		policy := []byte("approvals: {series: {tools: [shop__refund]}}")
		tenantAdmin := operator.As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}})
		if _, err := tenantAdmin.PutTenant(t.Context(), "acme", policy, admin.AnyETag); failure.KindOf(err) != failure.KindAccessDenied {
			t.Errorf("the tenant's admin got %v", err)
		}

		must(operator.PutTenant(t.Context(), "acme", policy, admin.AnyETag))(t)
		s.followUp(n, s.giveSeries(n, 0), refundOf(2))
		s.wantRefunds(1, 2)
		records, _, err := operator.Audit(t.Context(), "acme", admin.Page{})
		check(t, err)
		const widened = "widened: approvals.series.tools now lists shop__refund"
		if !slices.ContainsFunc(records, func(record journal.AuditRecord) bool { return strings.Contains(record.Detail, widened) }) {
			t.Errorf("the audit log is %+v", records)
		}
	})
}
