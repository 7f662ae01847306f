package policy_test

import (
	"fmt"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// These tests cover how denials, messages and the rules end a series.

// decideInOrder approves with a series or denies the waits of a Run, which it names by their index, and continues the Run.
func (n *node) decideInOrder(id string, indexes []int, denied int) {
	n.t.Helper()
	waits := n.waits(id)
	for _, i := range indexes {
		if i == denied {
			check(n.t, n.runtime.Runs().Deny(n.t.Context(), id, waits[i].CallID, "cho", "no"))
		} else {
			check(n.t, n.runtime.Runs().Approve(n.t.Context(), id, waits[i].CallID, "cho", psych.WithSeries(0, 0)))
		}
	}
	n.wantCallsLeft(id)
	n.wait(n.runtime.Resume(n.t.Context(), id))
}

func TestSeries_GivenBesideADenialCoversNoRepeat(t *testing.T) {
	for _, test := range []struct {
		order    []int
		denied   int
		refunded []float64
	}{
		{[]int{2, 0}, 2, []float64{1, 2}},
		{[]int{0, 1}, 0, []float64{2}},
		{[]int{1, 0}, 0, []float64{2}},
	} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			n := s.startExact(withSeries(harness.NewStore(t)))
			id := n.run(s.version, harness.Script(refundsUpTo(3), []string{refundOf(test.denied + 1)}))
			n.decideInOrder(id, test.order, test.denied)
			n.held(id, gate.BySelectors)
			s.wantRefunds(test.refunded...)
		})
	}
}

func TestSeries_EndsAtADenialOfItsTool(t *testing.T) {
	t.Parallel()
	large := approval.Rule{Name: "large", Tools: []string{"shop__refund"}, When: "args.amount > 100", Then: journal.VerdictAsk}
	for name, test := range map[string]struct {
		turns           []string
		isProgram, ends bool
	}{
		"the model's call":   {[]string{refundOf(200), refundOf(2)}, false, true},
		"a sub-agent's call": {[]string{viaHelper(refundOf(2)), refundOf(2)}, false, true},
		"in one program":     {[]string{viaProgram(refundOf(200), refundOf(2))}, true, true},
		"after a program":    {[]string{viaProgram(refundOf(200)), refundOf(2)}, true, true},
		"another tool":       {[]string{"shop__note {}", refundOf(2)}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			if test.isProgram {
				testenv.Gate(t, "needs the sandbox")
			}
			s := newTill(t, test.isProgram)
			n := s.startExact(withSeries(harness.NewStore(t)), large)
			id := n.decideAndResume(s.followUp(n, s.giveSeries(n, 0), test.turns...), false)
			if !test.ends {
				s.wantRefunds(1, 2)
				return
			}
			n.held(id, gate.BySelectors)
			n.wantCallsLeft(id)
			s.wantRefunds(1)

			// A series that is given after the denial is a new decision.
			s.followUp(n, n.decideAndResume(id, true, psych.WithSeries(0, 0)), refundOf(3))
			s.wantRefunds(1, 2, 3)
		})
	}
}

func TestSeries_IsNotStartedByAStaleApproval(t *testing.T) {
	for _, order := range [][]string{{"message", "approve"}, {"approve", "message"}} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			n := s.startExact(withSeries(harness.NewStore(t)))
			id := n.run(s.version, harness.Script(refundsUpTo(2)))
			for _, step := range order {
				if step == "message" {
					s.steer(n, id, inTurns(refundOf(3)))
					continue
				}
				check(t, n.runtime.Runs().Approve(t.Context(), id, n.waits(id)[0].CallID, "cho", psych.WithSeries(0, 0)))
				if order[0] == "message" {
					n.wantCallsLeft(id)
				}
			}
			n.wait(n.runtime.Resume(t.Context(), id))
			n.wantCallsLeft(id)
			s.wantRefunds()
		})
	}
}

func TestSeries_IsListedOnlyWhileTheRulesPermitIt(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := withSeries(harness.NewStore(t))
		id := s.giveSeries(s.start(options), 5)
		s.start(options).wantCallsLeft(id, 5)
		s.start(options, approval.Rule{Name: "small", When: "args.amount < 50", Then: journal.VerdictAllow}).wantCallsLeft(id)
		options.Approvals.Series.Tools = []string{"shop__note"}
		s.start(options).wantCallsLeft(id)
	})
}

func TestApproval_OfASubAgentsCallIsPutOffUnlessItsRootWasRead(t *testing.T) {
	for _, test := range []struct{ onChild, sendsSeen, isPutOff bool }{
		{false, true, false}, {false, false, true}, {true, true, true}, {true, false, true},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				n := s.startExact(withSeries(harness.NewStore(t)))
				root := n.run(s.version, inTurns(viaHelper(refundOf(1))))
				s.steer(n, root, "Wait")
				id := root
				if test.onChild {
					id = n.waits(root)[0].Origin.RunID
				}
				var options []psych.DecisionOption
				if test.sendsSeen {
					options = append(options, n.seen(id))
				}
				callID := n.waits(id)[0].CallID
				check(t, n.runtime.Runs().Approve(t.Context(), id, callID, "cho", options...))
				isPutOff := must(runstore.IsPutOff(t.Context(), n.runtime.Runs().Store(), id, callID))(t)
				n.finish(n.wait(n.runtime.Resume(t.Context(), root)))
				if wasSent := len(s.refunds) > 0; isPutOff != test.isPutOff || wasSent == test.isPutOff {
					t.Errorf("the call is reported as put off: %t, and was sent: %t", isPutOff, wasSent)
				}
			})
		})
	}
}
