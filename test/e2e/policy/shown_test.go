package policy_test

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func withSelectors(t testing.TB) psych.Options {
	return psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Selectors: []string{"@write"}}}
}

// waits returns the undecided waits of a Run.
func (n *node) waits(id string) []journal.Suspended {
	n.t.Helper()
	result, err := n.runtime.Runs().Get(n.t.Context(), id)
	check(n.t, err)
	return result.Waits
}

// seen returns the option of an approver who has just read a Run.
func (n *node) seen(id string) psych.DecisionOption {
	n.t.Helper()
	result, err := n.runtime.Runs().Get(n.t.Context(), id)
	check(n.t, err)
	return psych.Seen(result.Seq)
}

// namedTotals returns the rules whose totals a wait names.
func namedTotals(wait journal.Suspended) (rules []string) {
	for _, reason := range wait.Reasons {
		if reason.Total != nil {
			rules = append(rules, reason.Rule)
		}
	}
	return rules
}

// approveAll approves each wait of a Run, which must name exactly the given totals, and continues the Run.
func (n *node) approveAll(id string, count int, totals ...string) {
	n.t.Helper()
	waits := n.waits(id)
	seen := n.seen(id)
	if len(waits) != count {
		n.t.Fatalf("the Run has the waits %+v, want %d", waits, count)
	}
	for _, wait := range waits {
		if !slices.Equal(namedTotals(wait), totals) {
			n.t.Fatalf("the wait says %q, want the totals %v", wait.Because, totals)
		}
		check(n.t, n.runtime.Runs().Approve(n.t.Context(), id, wait.CallID, "cho", seen))
	}
	n.wait(n.runtime.Resume(n.t.Context(), id))
}

func TestApproval_LiftsOnlyTheTotalsThatItsWaitNamed(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(withSelectors(t), dailyRefunds(250, "user", journal.VerdictAsk))
		id := n.run(s.version, harness.Script(slices.Repeat([]string{refundOf(200)}, 3)))
		n.approveAll(id, 3)
		s.wantRefunds(200)
		const want = `[{"kind":"selector","match":"@write"},{"kind":"total","rule":"daily-user","total":` +
			`{"top_level":true,"per":"user","period":"day","max":250,"amount":200,"used":200,"resets_at":"2000-01-02T00:00:00Z"}}]`
		wait := n.waits(id)[0]
		if got := must(json.Marshal(wait.Reasons))(t); string(got) != want {
			t.Errorf("the reasons are %s", got)
		}
		wantContains(t, wait.Because, "the selector @write, and by the rule daily-user (adding 200 would exceed the limit of 250")
		n.approveAll(id, 1, "daily-user")
		n.approveAll(id, 1, "daily-user") // the total is checked when a call's turn comes
		s.wantRefunds(200, 200, 200)
		wantContains(t, n.waits(n.run(s.version, inTurns(refundOf(1))))[0].Because, "of which 600 is used")
	})
}

func TestApproval_AsksAgainOnEveryPath(t *testing.T) {
	t.Parallel()
	paths := map[string]func(...string) string{"sub-agent": viaHelper}
	if !testenv.IsQuick() {
		paths["program"] = viaProgram
	}
	for name, via := range paths {
		t.Run(name, func(t *testing.T) {
			testenv.AvoidMidnight()
			s := newTill(t, name == "program")
			options := withSelectors(t)
			options.Approvals.Never = []string{"helper"}
			n := s.start(options, dailyRefunds(250, "user", journal.VerdictAsk), dailyRefunds(300, "tenant", journal.VerdictAsk))
			id := n.run(s.version, inTurns(via(refundOf(260))))
			n.approveAll(n.run(s.version, inTurns(refundOf(100))), 1)
			n.approveAll(id, 1, "daily-user")
			s.wantRefunds(100)
			if wait := n.waits(id)[0]; wait.Reasons[2].Total.Used != nil {
				t.Errorf("the wait reveals the tenant's sum: %+v", wait.Reasons[2].Total)
			}
			n.approveAll(id, 1, "daily-user", "daily-tenant")
			s.wantRefunds(100, 260)
		})
	}
}

func TestApproval_OfAnEditDoesNotLiftATotal(t *testing.T) {
	for edit, amount := range map[string]float64{`{"amount":900}`: 900, `{"amount":-5}`: -5} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			calls := approval.Rule{Name: "calls", Total: &approval.Total{Max: new(1.0), Per: "user", Period: "day"}, Then: journal.VerdictAsk}
			n := s.start(withSelectors(t), dailyRefunds(250, "user", journal.VerdictAsk), calls)
			id := n.decideAndResume(n.run(s.version, inTurns(refundOf(10))), true, psych.WithArguments([]byte(edit)))
			s.wantRefunds()
			n.approveAll(id, 1, "daily-user") // the call has not been counted yet
			s.wantRefunds(amount)
		})
	}
}

func TestByOther_CoversSubAgentsAndSchedules(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := withSelectors(t)
		options.Approvals.Never = []string{"helper"}
		options.Approvals.ByOther = true
		n := s.start(options)
		n.runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": s.version} }})
		settings := journal.ScheduleSettings{Spec: "agent", Input: inTurns(viaHelper(refundOf(1))), At: time.Now().Add(time.Second)}
		schedule := must(n.runtime.Schedules(harness.Acme).Create(t.Context(), settings))(t)
		var serving sync.WaitGroup
		serving.Go(func() { _ = n.runtime.Serve(t.Context()) })
		t.Cleanup(serving.Wait)
		time.Sleep(15 * time.Second)

		root := must(n.runtime.Schedules(harness.Acme).Get(t.Context(), schedule.ID))(t).Recent[0].RunID
		child := n.waits(root)[0].Origin.RunID
		for _, id := range []string{root, child} {
			if err := n.runtime.Runs().Approve(t.Context(), id, "", "ann"); failure.KindOf(err) != failure.KindAccessDenied {
				t.Errorf("the user's approval on %s: %v", id, err)
			}
		}
		check(t, n.runtime.Runs().Approve(t.Context(), child, "", "cho"))
		time.Sleep(15 * time.Second)
		s.wantRefunds(1)
	})
}

// reasonlessStore stores waits as 0.7.0 did.
type reasonlessStore struct{ journal.Store }

func (s reasonlessStore) Unwrap() journal.Store { return s.Store }

func (s reasonlessStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	for i, record := range records {
		if wait, ok := record.Entry.(journal.Suspended); ok {
			wait.Reasons = nil
			records[i].Entry = wait
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestApproval_OfAnOlderWaitLiftsEveryTotal(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := withSelectors(t)
		options.Store = reasonlessStore{options.Store}
		n := s.start(options, dailyRefunds(250, "user", journal.VerdictAsk))
		n.approveAll(n.run(s.version, harness.Script([]string{refundOf(200), refundOf(200)})), 2)
		s.wantRefunds(200, 200)
	})
}
