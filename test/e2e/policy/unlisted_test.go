package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// withEarlierFile returns the options of a process whose file does not list the Spec "agent" yet.
func withEarlierFile(store journal.Store) psych.Options {
	return psych.Options{Store: store, Tenants: map[string]psych.Tenant{"acme": {Specs: []string{"other"}}}}
}

func (n *node) statusOf(id string) journal.Status {
	return must(n.runtime.Runs().Search(n.t.Context(), journal.Filter{Query: journal.Query{RunID: id}}))(n.t)[0].Status
}

func TestSpecs_ProcessThatNeverListedANameLeavesItsRuns(t *testing.T) {
	for _, isApproved := range []bool{false, true} {
		for _, newerServes := range []bool{true, false} {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				options := psych.Options{Store: harness.NewStore(t)}
				const limit = 10 * time.Second
				definition := s.version.Spec()
				definition.Limits.Deadline = limit
				s.version = must(spec.New(definition))(t)
				var id string
				var newer *node
				if isApproved { // the wait is longer than the Run's time limit, and does not count toward it
					options.Approvals.Always = []string{"shop__refund"}
					newer = s.start(options)
					id = newer.run(s.version, inTurns(refundOf(7)))
					time.Sleep(2 * limit)
					check(t, newer.runtime.Runs().Approve(t.Context(), id, "", "cho"))
				} else {
					newer = s.start(options)
					id = must(newer.runtime.Admit(t.Context(), harness.Acme, s.version, inTurns(refundOf(7))))(t)
				}
				s.start(withEarlierFile(options.Store)).serve()
				time.Sleep(limit / 2)
				if got := newer.statusOf(id); got != journal.StatusRunning {
					t.Fatalf("the earlier process has made the Run %s", got)
				}
				s.wantRefunds()

				if newerServes {
					newer.wait(newer.runtime.Resume(t.Context(), id))
					s.wantRefunds(7)
					return
				}
				time.Sleep(4 * limit)
				if end := only[journal.RunFinished](newer, id); end.Error == nil || end.Error.Kind != failure.KindAccessDenied {
					t.Errorf("after its deadline, the Run has ended with %+v", end)
				}
				s.wantRefunds()
			})
		}
	}
}

func TestSpecs_ProcessThatNeverListedANameRefusesNoFunction(t *testing.T) {
	withBackend(t, "", []string{payOf("1")}, func(t testing.TB, s *till, run functionRun) {
		earlier := functionRun{s.start(withEarlierFile(run.runtime.Runs().Store())), run.id}
		if err := earlier.claim(1); failure.KindOf(err) != failure.KindBusy {
			t.Errorf("the claim returned %v", err)
		}
		run.execute(1)
	})
}

func TestSpecs_CountsTheRunsThatARenameStops(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := psych.Options{Store: harness.NewStore(t)}
		options.Approvals.Always = []string{"shop__refund"}
		n := s.start(options)
		n.run(s.version, "Hello")
		n.run(s.version, inTurns(viaHelper(refundOf(7))))
		must(n.runtime.Admit(t.Context(), harness.Acme, s.version, "Hello"))(t)
		for name, want := range map[string]string{"agent": "[]", "renamed": `[the specs of the tenant "acme" does not list "agent", which stops 2 of`} {
			check(t, n.runtime.SetTenants(map[string]psych.Tenant{"acme": {Specs: []string{name}}}))
			warnings := must(runstore.DescribeUnlisted(t.Context(), options.Store, bridge.Engine(n.runtime).Gate))(t)
			if len(warnings) > 1 || !strings.HasPrefix(fmt.Sprint(warnings), want) {
				t.Errorf("with %s listed, the warnings are %q", name, warnings)
			}
		}
	})
}
