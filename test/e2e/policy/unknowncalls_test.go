package policy_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/policyreplay"
	"github.com/psych-systems/psych-go/journal"
)

func lostRefundOf(amount int) string {
	return fmt.Sprintf(`shop__refund {"amount":%d,"lose":true}`, amount)
}

func TestUnknown_NeedsAnApprovalForEachLostCall(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
		id := n.run(s.version, harness.Script([]string{lostRefundOf(11), lostRefundOf(22)}, []string{refundOf(3)}))
		wantContains(t, n.held(id, afterUnknown.Name).Because, "the outcomes of 2 earlier calls are unknown", `"amount":11`, `"amount":22`)
		n.decideAndResume(id, true)

		id = n.run(s.version, inTurns(viaHelper(refundOf(4)), refundOf(5)), psych.Following(id))
		wantContains(t, n.held(id, afterUnknown.Name).Because, "cleared by the approval of a repeat", `"amount":11`, `"amount":22`)
		only[journal.RunFinished](n, n.decideAndResume(id, true))
	})
}

func TestUnknown_NeedsAnApprovalForEachLostCallOfAClient(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		notes := storeext.Resolve(harness.NewStore(t)).Notes
		client := gate.ClientUnknown{Notes: notes, Run: &journal.RunStarted{Scope: harness.Acme, Spec: "agent", Client: "test"}, Now: time.Now()}
		for _, run := range []string{"run_a", "run_b"} {
			check(t, client.Add(t.Context(), journal.UnknownWrite{Name: "shop__refund", RunID: run, CallID: "call", At: client.Now}))
		}
		// Two repeats wait together. The first approval is applied twice, as when a process stops before it records the call's start.
		shown := must(client.Join(t.Context(), nil))(t)[0].ShownFor(nil)
		for _, step := range []struct {
			approvedCall string
			openTools    int
		}{{"first", 1}, {"first", 1}, {"second", 0}} {
			check(t, client.Approve(t.Context(), step.approvedCall, shown, []byte("{}")))
			open := slices.DeleteFunc(must(client.Join(t.Context(), nil))(t), func(entry gate.Unknown) bool { return entry.Cleared })
			if len(open) != step.openTools {
				t.Fatalf("after the %s approval, the open tools are %+v, want %d", step.approvedCall, open, step.openTools)
			}
		}
	})
}

// earlierReleaseStore stores Runs as a release did that had no list of unknown outcomes.
type earlierReleaseStore struct {
	forgetfulStore

	rules int
}

func (s earlierReleaseStore) Unwrap() journal.Store { return s.Store }

func (s earlierReleaseStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	if started, ok := records[0].Entry.(journal.RunStarted); ok {
		started.Guard = s.rules
		records[0].Entry = started
	}
	return s.forgetfulStore.Append(ctx, id, expected, records)
}

func replayWith(t testing.TB, store journal.Store, rules ...approval.Rule) policyreplay.Report {
	return replayUnder(t, store, approval.Rules{Selectors: []string{}, Custom: rules})
}

func replayUnder(t testing.TB, store journal.Store, rules approval.Rules) policyreplay.Report {
	settings := must(gate.Compile(rules))(t)
	options := policyreplay.Options{Store: store, Gate: func(string) gate.Rules { return gate.Rules{Process: settings} }}
	return must(policyreplay.Run(t.Context(), options))(t)
}

func TestPolicyTest_FindsUnknownOutcomesInOlderHistories(t *testing.T) {
	for _, rules := range []int{behaviour.CountsCalls, behaviour.ListsWrites} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			store := harness.NewStore(t)
			old := s.start(psych.Options{Store: earlierReleaseStore{forgetfulStore{store}, rules}})
			first := old.run(s.version, inTurns(viaHelper(lostRefund)))
			second := old.run(s.version, inTurns("shop__note {}"), psych.Following(first))
			old.run(s.version, inTurns(refundOf(2), viaHelper(refundOf(3))), psych.Following(second))
			if report := replayWith(t, store, afterUnknown); report.Changed != 2 {
				t.Errorf("with guard %d: got %+v, want 2 calls changed", rules, report)
			}
			check(t, old.runtime.Runs().Delete(t.Context(), second, "ann"))
			if report := replayWith(t, store, afterUnknown); report.Changed != 2 {
				t.Errorf("with guard %d and a deleted Run: got %+v, want 2 calls changed", rules, report)
			}
		})
	}
}
