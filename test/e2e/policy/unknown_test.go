package policy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/policyreplay"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

const lostRefund = `shop__refund {"amount":1,"lose":true}`

var afterUnknown = approval.Rule{Name: "after-unknown", When: "tool.name in unknown", Then: journal.VerdictAsk}

func TestUnknown_HoldsTheRepeatUntilOneIsApproved(t *testing.T) {
	repeat := refundOf(2)
	// Each element is one message of a conversation.
	for name, inputs := range map[string][]string{
		"next turn":         {inTurns(lostRefund, repeat)},
		"follow-up":         {inTurns(lostRefund), inTurns("shop__note {}"), inTurns(repeat)},
		"into a sub-agent":  {inTurns(lostRefund), inTurns(viaHelper(repeat))},
		"from a sub-agent":  {inTurns(viaHelper(lostRefund)), inTurns(repeat)},
		"between siblings":  {inTurns(viaHelper(lostRefund), viaHelper(repeat))},
		"within a program":  {inTurns(viaProgram(lostRefund, repeat))},
		"from a program":    {inTurns(viaProgram(lostRefund)), inTurns(repeat)},
		"through call_tool": {inTurns(viaCallTool(lostRefund), viaCallTool(repeat))},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			programs := strings.Contains(name, "program")
			if programs {
				testenv.Gate(t, "needs the sandbox")
			}
			s := newTill(t, programs)
			if name == "through call_tool" {
				s.deferTools()
			}
			n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
			id := n.run(s.version, inputs[0])
			for _, input := range inputs[1:] {
				id = n.run(s.version, input, psych.Following(id))
			}
			wait := n.held(id, afterUnknown.Name)
			wantContains(t, wait.Because, `the outcome of an earlier call is unknown: shop__refund {"`, `"lose":true`)
			if wait.Unknown == nil || wait.Unknown.CallID == "" {
				t.Errorf("the wait names the earlier call %+v", wait.Unknown)
			}
			s.wantRefunds(1)

			n.decideAndResume(id, true)
			id = n.run(s.version, inTurns(viaHelper(refundOf(3)), viaHelper(lostRefundOf(6)), viaHelper(refundOf(4))), psych.Following(id))
			n.decideAndResume(id, false)
			n.held(n.run(s.version, inTurns(viaHelper(refundOf(5))), psych.Following(id)), afterUnknown.Name) // a denial clears nothing
			s.wantRefunds(1, 2, 3, 6)
		})
	}
}

func TestUnknown_CoversOnlyWritesOfTheConversation(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
		id := n.run(s.version, inTurns(`shop__find {"lose":true}`, "shop__find {}", lostRefund, "shop__note {}"))
		if waits := entries[journal.Suspended](n, id); len(waits) > 0 {
			t.Errorf("a read or another tool was held: %+v", waits)
		}
		imported := model.Message{Role: model.RoleAssistant, Text: "Hm.", Writes: []model.Write{{Tool: "shop__refund", Outcome: "unknown", Times: 1}}}
		importing := s.version.Spec()
		importing.AcceptHistory = true
		n.run(harness.Agent(t, func(agent *spec.Spec) { *agent = importing }), inTurns(refundOf(2)), psych.Import(imported))
		s.wantRefunds(1, 2)
	})
}

func TestUnknown_PassesThroughBranches(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
		first := n.run(s.version, inTurns("shop__find {}"))
		lost := n.run(s.version, inTurns(viaHelper(lostRefund)), psych.Following(first))
		branch := n.run(s.version, inTurns(refundOf(2)), psych.Following(first))
		wantContains(t, n.held(branch, afterUnknown.Name).Because, `"lose":true`)
		n.decideAndResume(branch, false)

		// Deleting the Run removes its arguments, but does not show whether its refund was made.
		check(t, n.runtime.Runs().Delete(t.Context(), lost, "ann"))
		next := n.run(s.version, inTurns(refundOf(3)), psych.Following(branch))
		if wait := n.held(next, afterUnknown.Name); strings.Contains(fmt.Sprint(wait.Because, wait.Unknown), "lose") {
			t.Errorf("the wait has the arguments of a deleted Run: %+v", wait)
		}
		n.decideAndResume(next, true)
		n.run(s.version, inTurns(refundOf(4)), psych.Following(branch))
		s.wantRefunds(1, 3, 4)
	})
}

// The message is queued behind a Run that waits, so it inherits the list only when it leaves the queue. An approval in that
// Run has cleared one tool, which the history's writes alone would not show.
func TestUnknown_PassesToAQueuedMessage(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
		first := n.run(s.version, inTurns(lostRefund, refundOf(2)))
		queued := must(n.runtime.Send(t.Context(), harness.Acme, first, s.version, inTurns(refundOf(3), lostRefundOf(6), refundOf(4))))(t)
		n.decideAndResume(first, true)
		n.held(n.wait(n.runtime.Resume(t.Context(), queued)), afterUnknown.Name)
		s.wantRefunds(1, 2, 3, 6)
	})
}

// forgetfulStore drops what an older release does not write.
type forgetfulStore struct{ journal.Store }

func (s forgetfulStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	for i, record := range records {
		switch entry := record.Entry.(type) {
		case journal.RunStarted:
			entry.Unknown = nil
			records[i].Entry = entry
		case journal.ChildFinished:
			entry.Unknown = nil
			records[i].Entry = entry
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestUnknown_IsFoundInTheRunsOfOlderReleases(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		store := harness.NewStore(t)
		old := s.start(psych.Options{Store: forgetfulStore{store}})
		id := old.run(s.version, inTurns(viaHelper(lostRefund)))
		id = old.run(s.version, inTurns("shop__note {}"), psych.Following(id))
		n := s.start(psych.Options{Store: store}, afterUnknown)
		id = n.run(s.version, inTurns(refundOf(2), refundOf(3)), psych.Following(id))
		wantContains(t, n.held(id, afterUnknown.Name).Because, `"lose":true`)
		n.run(s.version, inTurns(refundOf(4)), psych.Following(n.decideAndResume(id, true)))
		s.wantRefunds(1, 2, 3, 4)
	})
}

type noRepeats struct{}

func (noRepeats) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	if slices.Contains(call.Unknown(), call.Name) {
		return approval.Verdict{Action: approval.Deny, Reason: "no repeats"}, nil
	}
	return approval.Verdict{}, nil
}

func TestUnknown_ReachesAGoPolicy(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Policy: noRepeats{}})
		wantContains(t, only[journal.RunFinished](n, n.run(s.version, inTurns(lostRefund, refundOf(2)))).Text, "no repeats", `"lose":true`)
		c := client{token: "ann", spec: "agent"}
		n.call(c, "shop__refund", `{"amount":3,"lose":true}`)
		wantContains(t, n.call(c, "shop__refund", `{"amount":4}`).Raw, "no repeats", "one hour")
		s.wantRefunds(1, 3)
	})
}

func TestUnknown_LastsAnHourForAGatewayClient(t *testing.T) {
	for _, name := range []string{"session", "no session"} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				options := psych.Options{Store: harness.NewStore(t)}
				one := s.start(options, afterUnknown)
				two := s.start(options, afterUnknown)
				c := client{token: "ann", spec: "agent"}
				if name == "session" {
					c = one.connect("ann", "agent")
				}
				one.call(c, "shop__refund", `{"amount":1,"lose":true}`)
				wantContains(t, two.call(c, "shop__refund", `{"amount":2}`).Raw, "after-unknown", "lose", "this lasts one hour")
				two.call(client{token: "bob", spec: "agent"}, "shop__refund", `{"amount":3}`)
				// A runtime polls its store, so none runs while time passes.
				for amount, wait := range []time.Duration{59 * time.Minute, 2 * time.Minute} {
					check(t, one.runtime.Close(t.Context()))
					check(t, two.runtime.Close(t.Context()))
					time.Sleep(wait)
					one = s.start(options, afterUnknown)
					one.call(c, "shop__refund", fmt.Sprintf(`{"amount":%d}`, 4+amount))
				}
				s.wantRefunds(1, 3, 5)
			})
		})
	}
}

// The call's own process has crashed, so another one records the outcome without executing the Run.
func TestUnknown_ReachesAGatewayClientAfterACrash(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		store := harness.NewStore(t)
		var records []journal.Record
		for i, entry := range []journal.Entry{
			journal.RunStarted{Spec: "agent", Version: s.version.Hash(), Definition: s.version.Canonical(), Scope: harness.Acme, Client: "test", Owner: "crashed"},
			journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "call", Name: "shop__refund", Arguments: "{}"}}},
			journal.ToolCallStarted{CallID: "call", Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write", Arguments: []byte(`{"amount":9}`)},
		} {
			records = append(records, journal.Record{RunID: "run_crashed", Seq: int64(i + 1), At: time.Now(), Entry: entry})
		}
		check(t, store.Append(t.Context(), "run_crashed", 0, records))
		n := s.start(psych.Options{Store: store}, afterUnknown)
		var serving sync.WaitGroup
		serving.Go(func() { _ = n.runtime.Serve(t.Context()) })
		t.Cleanup(serving.Wait)
		harness.Eventually(t, "the Run has finished", func() bool { return len(entries[journal.RunFinished](n, "run_crashed")) > 0 })

		wantContains(t, n.call(client{token: "ann", spec: "agent"}, "shop__refund", `{"amount":2}`).Raw, "after-unknown", `amount\":9`)
		s.wantRefunds()
	})
}

func TestPolicyTest_AppliesUnknownAndTotals(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		store := harness.NewStore(t)
		n := s.start(psych.Options{Store: store})
		n.run(s.version, inTurns(lostRefund, refundOf(2)))
		n.run(s.version, inTurns(refundOf(200), refundOf(100)))
		limit := dailyRefunds(250, "user", journal.VerdictDeny)
		settings, err := gate.Compile(approval.Rules{Selectors: []string{}, Custom: []approval.Rule{afterUnknown, limit}})
		check(t, err)
		rules := func(string) gate.Rules { return gate.Rules{Process: settings} }
		report, err := policyreplay.Run(t.Context(), policyreplay.Options{Store: store, Gate: rules, Examples: 5})
		check(t, err)
		if report.Checked != 4 || report.Changed != 2 {
			t.Errorf("got %+v, want 2 of 4 calls changed", report)
		}
		s.start(psych.Options{Store: store}, limit).run(s.version, inTurns(refundOf(250))) // the real total is untouched
		s.wantRefunds(1, 2, 200, 100, 250)
	})
}

func TestEval_DeniesARepeatOnlyIfACustomRuleHoldsIt(t *testing.T) {
	suite := suiteOf(t, scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if turn == 1 || (turn == 2 && request.Messages[2].Failed) {
			return call("crm__write", `{"order":7}`), nil
		}
		return scripted.Turn{Text: "Done."}, nil
	}))
	twoCalls := approval.Rule{Name: "two", Total: &approval.Total{Max: new(2.0), Per: "tenant", Period: "day"}, Then: journal.VerdictDeny}
	earlier := approval.Rule{Name: "earlier", Then: journal.VerdictAsk}
	suite.Config.Approvals.Custom = []approval.Rule{earlier, afterUnknown, twoCalls}
	if report := suite.Run(t.Context(), load(t, ledgerCase)); report.Count(eval.Passed) != 3 {
		t.Errorf("with the rule:\n%s", report.Table())
	}
	suite.Config.Approvals.Custom = []approval.Rule{earlier, twoCalls}
	blind := suite.Run(t.Context(), load(t, ledgerCase)).Trials[1]
	wantDetails(t, blind, eval.Failed, "may have taken effect 2 times")
	wantDetails(t, blind, eval.Failed, heldRepeat)
}
