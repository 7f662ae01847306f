package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// These tests cover the built-in rule after-unknown. Their configurations have no rule unless they add one.

// declareWrites annotates the server's refund as a write, so that the built-in rule holds a reworded repeat too.
func (s *till) declareWrites() *till {
	s.server.SetTools(mcptest.Tool{
		Name:        "refund",
		InputSchema: `{"type":"object"}`,
		Annotations: `{"destructiveHint":false}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.refunds = append(s.refunds, gjson.GetBytes(call.Arguments, "amount").Float())
			return mcptest.Text("refunded")
		},
	})
	return s
}

var loseResponse = mcptest.Do("execute and lose the response", func(x *mcptest.Exchange) {
	x.Reply()
	panic(http.ErrAbortHandler)
})

// wrappedStore hides the built-in store's type, so the gate reads the note of a lost write itself.
type wrappedStore struct{ journal.Store }

func (s wrappedStore) Unwrap() journal.Store { return s.Store }

// plainStore has none of the optional interfaces, so the notes are kept in memory.
type plainStore struct{ journal.Store }

func TestAfterUnknown_HoldsAnEqualCallOfTheSameUser(t *testing.T) {
	for name, open := range map[string]func(testing.TB) journal.Store{
		"sqlite":  harness.NewStore,
		"wrapped": func(t testing.TB) journal.Store { return wrappedStore{harness.NewStore(t)} },
		"custom":  func(t testing.TB) journal.Store { return plainStore{harness.NewStore(t)} },
		"postgres": func(t testing.TB) journal.Store {
			store := must(postgres.Open(t.Context(), postgrestest.Start(t).Database()))(t)
			t.Cleanup(func() { _ = store.Close() })
			return store
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTill(t, false).declareWrites()
			n := s.start(psych.Options{Store: open(t)})
			n.run(s.version, inTurns(lostRefundOf(7)))

			// Another order, another user and another tenant are not affected.
			n.run(s.version, inTurns(refundOf(8)))
			for _, token := range []string{"bob", "globex"} {
				n.wait(n.runtime.Start(t.Context(), callers[token].Scope, s.version, inTurns(lostRefundOf(7))))
			}
			s.wantRefunds(7, 8, 7, 7)

			denied := n.run(s.version, inTurns(`shop__refund {"lose": true, "amount": 7.0}`))
			wantContains(t, n.held(denied, gate.AfterUnknown).Because, `"amount":7`, "an equal call is held for one hour")
			n.decideAndResume(denied, false)
			c := client{token: "ann", spec: "agent"}
			wantContains(t, n.call(c, "shop__refund", `{"amount":7,"lose":true}`).Raw, gate.AfterUnknown)
			n.call(c, "shop__refund", `{"amount":9}`)
			approved := n.run(s.version, inTurns(lostRefundOf(7)))
			n.held(approved, gate.AfterUnknown)
			s.wantRefunds(7, 8, 7, 7, 9)

			only[journal.RunFinished](n, n.decideAndResume(approved, true))
			s.wantRefunds(7, 8, 7, 7, 9, 7)
			n.held(n.run(s.version, inTurns(lostRefundOf(7))), gate.AfterUnknown) // the repeat was lost too
		})
	}
}

// In PostgreSQL, the appends of many Runs share one commit, which fails as a whole if one of them finds a lost write.
func TestAfterUnknown_HoldsOnlyTheRepeatsOfAGroupCommit(t *testing.T) {
	t.Parallel()
	store := must(postgres.Open(t.Context(), postgrestest.Start(t).Database()))(t)
	t.Cleanup(func() { _ = store.Close() })
	s := newTill(t, false).declareWrites()
	n := s.start(psych.Options{Store: store})
	n.run(s.version, inTurns(lostRefundOf(7)))
	var repeats, others []*psych.Run
	for range 10 {
		repeats = append(repeats, must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(lostRefundOf(7))))(t))
		others = append(others, must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(8))))(t))
	}
	for i := range repeats {
		n.held(n.wait(repeats[i], nil), gate.AfterUnknown)
		only[journal.RunFinished](n, n.wait(others[i], nil))
	}
	s.wantRefunds(7, 8, 8, 8, 8, 8, 8, 8, 8, 8, 8)
}

func TestAfterUnknown_HoldsARewordedRepeatOnlyOfADeclaredWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		declared := newTill(t, false).declareWrites()
		n := declared.start(psych.Options{Store: harness.NewStore(t)})
		n.held(n.run(declared.version, inTurns(lostRefundOf(7), refundOf(7))), gate.AfterUnknown)
		declared.wantRefunds(7)

		// A tool without annotations may be a search, whose other queries must not wait.
		s := newTill(t, false)
		n = s.start(psych.Options{Store: harness.NewStore(t)})
		n.held(n.run(s.version, inTurns(lostRefundOf(7), refundOf(8), lostRefundOf(7))), gate.AfterUnknown)
		c := n.connect("ann", "agent")
		n.call(c, "shop__refund", `{"amount":9,"lose":true}`)
		n.call(c, "shop__refund", `{"amount":9,"lose":true}`)
		s.wantRefunds(7, 8, 9, 9)
	})
}

func TestAfterUnknown_HoldsNoCallOfTheSameResponse(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		n.held(n.run(s.version, harness.Script([]string{lostRefundOf(7), lostRefundOf(7)}, []string{lostRefundOf(7)})), gate.AfterUnknown)
		s.wantRefunds(7, 7)
	})
}

func TestAfterUnknown_ApprovingAnotherOrderDoesNotReleaseTheRepeat(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		id := n.run(s.version, inTurns(lostRefundOf(7), refundOf(8), refundOf(9), lostRefundOf(7)))
		wait := n.held(n.decideAndResume(id, true), gate.AfterUnknown)
		wantContains(t, wait.Because, `the outcome of an earlier call is unknown: shop__refund {"`, `"amount":7`)
		s.wantRefunds(7, 8, 9)
	})
}

func TestAfterUnknown_ALateApprovalOfAnotherOrderDoesNotReleaseTheRepeat(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		s.server.On(mcptest.CallOf("refund"), loseResponse.Once())
		options := psych.Options{Store: harness.NewStore(t)}
		n := s.start(options)
		const refund = `shop__refund {"amount":7}`
		id := n.run(s.version, inTurns(refund, refundOf(8), refundOf(9), refund, refund))
		check(t, n.runtime.Close(t.Context())) // a runtime polls its store, so none runs while time passes
		time.Sleep(2 * time.Hour)

		n = s.start(options)
		wait := n.held(n.decideAndResume(id, true), gate.AfterUnknown)
		if !strings.HasSuffix(wait.Because, `is unknown: shop__refund {"amount":7})`) {
			t.Errorf("the approver reads %s", wait.Because)
		}
		s.wantRefunds(7, 8, 9)
		only[journal.RunFinished](n, n.decideAndResume(id, true))
		s.wantRefunds(7, 8, 9, 7, 7)
	})
}

func TestAfterUnknown_EndsWithTheApprovalOfTheRepeat(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		s.server.On(mcptest.CallOf("refund"), loseResponse.Once())
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		const refund = `shop__refund {"amount":7}`
		n.run(s.version, inTurns(refund))
		only[journal.RunFinished](n, n.decideAndResume(n.run(s.version, inTurns(refund, refund)), true))
		n.run(s.version, inTurns(refund))
		s.wantRefunds(7, 7, 7, 7)
	})
}

func TestAfterUnknown_HoldsAnEqualCallForAnHour(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		options := psych.Options{Store: harness.NewStore(t)}
		for _, wait := range []time.Duration{59 * time.Minute, 2 * time.Minute, 0} {
			n := s.start(options)
			n.run(s.version, inTurns(lostRefundOf(7)))
			check(t, n.runtime.Close(t.Context())) // a runtime polls its store, so none runs while time passes
			time.Sleep(wait)
		}
		s.wantRefunds(7, 7)
	})
}

func TestAfterUnknown_HoldsTheEqualCallOfASiblingAtWork(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		s.server.On(mcptest.CallOf("note"), mcptest.Delay(10*time.Second))
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		id := n.run(s.version, harness.Script([]string{viaHelper(lostRefundOf(7)), viaHelper("shop__note {}", lostRefundOf(7))}))
		n.held(id, gate.AfterUnknown)
		s.wantRefunds(7)
	})
}

// The first call has passed the gate, but the server has not executed it. Another chat loses the same write before it is sent again.
func TestAfterUnknown_RefusesAnEqualCallThatHasWaitedForItsServer(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		s.server.On(mcptest.CallOf("refund"), mcptest.TooMany("5").Once())
		options := psych.Options{Store: harness.NewStore(t)}
		n := s.start(options)
		const refund = `shop__refund {"amount":7}`
		waiting := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refund)))(t)
		time.Sleep(time.Second)
		s.server.On(mcptest.CallOf("refund"), loseResponse.Once())
		s.start(options).run(s.version, inTurns(refund))
		n.wait(waiting, nil)
		s.wantRefunds(7)
	})
}

func TestAfterUnknown_RefusesTheRepeatWithoutAStore(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		n := s.start(psych.Options{})
		n.run(s.version, inTurns(lostRefundOf(7)))
		run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(lostRefundOf(7))))(t)
		_, _ = run.Wait(t.Context()) // the records are checked
		refusal := only[journal.ToolCallFinished](n, run.ID())
		wantContains(t, refusal.Error.Message, gate.AfterUnknown, "until")
		if strings.Contains(refusal.Error.Message, "selectors") {
			t.Errorf("the refusal suggests a setting that would not end it: %s", refusal.Error.Message)
		}
		s.wantRefunds(7)
	})
}

func TestAfterUnknown_LetsAScheduleRepeatItsWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		n.runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": s.version} }})
		must(n.runtime.Schedules(harness.Acme).Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: inTurns(lostRefundOf(7)), Cron: "* * * * *"}))(t)
		var serving sync.WaitGroup
		serving.Go(func() { _ = n.runtime.Serve(t.Context()) })
		t.Cleanup(serving.Wait)
		time.Sleep(2*time.Minute + 15*time.Second)
		s.wantRefunds(7, 7)
	})
}

func TestAfterUnknown_IsErasedWithItsUser(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		store := harness.NewStore(t)
		n := s.start(psych.Options{Store: store})
		n.run(s.version, inTurns(`shop__refund {"amount":7,"lose":true,"card":"4111"}`))
		lostWrites := func() (found []journal.Note) {
			for _, note := range must(store.(journal.NoteLister).ListNotes(t.Context(), harness.Acme, journal.Note{}, 100))(t) {
				if row, _ := inventory.OfNote(note.Name); row.Note == inventory.LostWrite {
					found = append(found, note)
				}
			}
			return found
		}
		if notes := lostWrites(); len(notes) != 1 || strings.Contains(string(notes[0].Value), "card") {
			t.Fatalf("got the notes %q, want one without the arguments", notes)
		}
		check(t, n.runtime.Admin().Erase(t.Context(), harness.Acme))
		if notes := lostWrites(); len(notes) > 0 {
			t.Errorf("the erasure has left %q", notes)
		}
	})
}

func TestAfterUnknown_IsReplacedOnlyByATopLevelRuleForItsTools(t *testing.T) {
	replacement := func(tools ...string) []approval.Rule {
		return []approval.Rule{{Name: gate.AfterUnknown, Tools: tools, When: "args.amount > 100", Then: journal.VerdictAsk}}
	}
	for name, test := range map[string]struct {
		topLevel, ofTenant []approval.Rule
		want               []float64
	}{
		"for all tools":    {topLevel: replacement(), want: []float64{7, 7}},
		"for this tool":    {topLevel: replacement("shop__refund"), want: []float64{7, 7}},
		"for another tool": {topLevel: replacement("shop__note"), want: []float64{7}},
		"of a tenant":      {ofTenant: replacement(), want: []float64{7}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false).declareWrites()
				options := psych.Options{Store: harness.NewStore(t), Tenants: map[string]psych.Tenant{"acme": {Rules: test.ofTenant}}}
				s.start(options, test.topLevel...).run(s.version, inTurns(lostRefundOf(7), lostRefundOf(7)))
				s.wantRefunds(test.want...)
			})
		})
	}
}

func TestAfterUnknown_AllowTurnsOffOnlyThatHold(t *testing.T) {
	off := approval.Rule{Name: gate.AfterUnknown, Then: journal.VerdictAllow}
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		s.start(psych.Options{Store: harness.NewStore(t)}, off).run(s.version, inTurns(lostRefundOf(7), lostRefundOf(7)))
		s.wantRefunds(7, 7)

		forSmallAmounts := off
		forSmallAmounts.When = "args.amount < 10"
		s = newTill(t, false).declareWrites()
		n := s.start(psych.Options{Store: harness.NewStore(t)}, forSmallAmounts)
		n.held(n.run(s.version, inTurns(lostRefundOf(7), refundOf(7), refundOf(70))), gate.AfterUnknown)
		s.wantRefunds(7, 7)
	})
}

// sameAmount stands for the manual's rule about the same order.
var sameAmount = approval.Rule{
	Name:  gate.AfterUnknown,
	Tools: []string{"shop__refund"},
	When:  "unknown_args.exists(earlier, earlier.amount == args.amount)",
	Then:  journal.VerdictAsk,
}

func TestUnknownArgs_HoldsOnlyTheSameOrder(t *testing.T) {
	large := approval.Rule{Name: "large", Tools: sameAmount.Tools, When: "args.amount > 100", Then: journal.VerdictAsk}
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false).declareWrites()
		n := s.start(psych.Options{Store: harness.NewStore(t)}, sameAmount, large)
		id := n.run(s.version, inTurns(lostRefundOf(7), refundOf(8), refundOf(200), viaHelper(refundOf(7))))
		n.held(id, large.Name)
		// That approval clears the lost call, but the reworded repeat must still wait.
		wantContains(t, n.held(n.decideAndResume(id, true), gate.AfterUnknown).Because, `"lose":true`)
		n.held(n.run(s.version, inTurns(lostRefundOf(7))), gate.AfterUnknown)

		c := n.connect("ann", "agent")
		n.call(c, "shop__refund", `{"amount":11,"lose":true}`)
		n.call(c, "shop__refund", `{"amount":12}`)
		wantContains(t, n.call(c, "shop__refund", `{"amount":11}`).Raw, gate.AfterUnknown)
		s.wantRefunds(7, 8, 200, 11, 12)
	})
}

func TestUnknownArgs_FailsClosed(t *testing.T) {
	long := strings.Repeat("very ", 100)
	manyNumbers := strings.Repeat("1,", 3000)
	for name, test := range map[string]struct {
		lost, next string
		isHeld     bool
	}{
		"another text":            {`"order":"a"`, `"order":"b"`, false},
		"an unrelated long text":  {`"order":"a","note":"` + long + `"`, `"order":"b"`, false},
		"a shortened text":        {`"order":"` + long + `"`, `"order":"` + long + `","n":2`, true},
		"arguments beyond limits": {`"order":"a","items":[` + manyNumbers + `1]`, `"order":"a"`, true},
		"another type":            {`"order":7`, `"order":"7"`, true},
		"a missing argument":      {`"id":7`, `"order":7`, true},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false).declareWrites()
				rule := sameAmount
				rule.When = "unknown_args.exists(earlier, earlier.order == args.order)"
				n := s.start(psych.Options{Store: harness.NewStore(t)}, rule)
				id := n.run(s.version, inTurns(fmt.Sprintf(`shop__refund {"lose":true,%s}`, test.lost), fmt.Sprintf(`shop__refund {%s}`, test.next)))
				if waits := entries[journal.Suspended](n, id); (len(waits) > 0) != test.isHeld {
					t.Errorf("got the waits %+v, want held = %t", waits, test.isHeld)
				}
			})
		})
	}
}

func TestPolicyTest_FollowsTheBuiltInHold(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		s := newTill(t, false).declareWrites()
		n := s.start(psych.Options{Store: store})
		n.run(s.version, inTurns(lostRefundOf(7), refundOf(8)))
		n.run(s.version, inTurns(lostRefundOf(7)))
		n.call(n.connect("ann", "agent"), "shop__refund", `{"amount":7,"lose":true}`)
		unannotated := newTill(t, false)
		unannotated.start(psych.Options{Store: store}).run(unannotated.version, inTurns(lostRefundOf(1), refundOf(2)))

		if report := replayWith(t, store); report.Checked != 6 || report.Changed != 0 {
			t.Errorf("with the same rules, got %+v, want none of 6 calls changed", report)
		}
		if report := replayWith(t, store, sameAmount); report.Changed != 1 {
			t.Errorf("with a rule for the same order, got %+v, want 1 call changed", report)
		}
	})
}
