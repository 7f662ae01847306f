package clients_test

import (
	"errors"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

func TestByOther_AppliesToEveryProtocol(t *testing.T) {
	t.Parallel()
	f := newWaitFixture(t, waitkind.Approval)
	check(t, f.runtime.SetTenants(map[string]psych.Tenant{"acme": {ApprovalsByOther: true}}))
	approve := choice{action: waitkind.Approve}
	for _, name := range []string{"HTTP API", "AG-UI", "A2A", "AI SDK"} {
		t.Run(name, func(t *testing.T) {
			p := agentProtocols[name]
			e := f.open(t, p, waitkind.Approval)
			e.wantRejected(p.decide(e, approve), "someone other than the run's user must approve")
			e.token = "portal-for-ann"
			e.wantRejected(p.decide(e, approve), "must set decided_by")
			p.decide(e, choice{action: waitkind.Approve, extra: object{"decided_by": "dee"}})
			if got := e.decision(); got == nil || !got.Approved || got.By != "portal" || got.DecidedBy != "dee" {
				t.Errorf("the decision is %+v", got)
			}
		})
	}
	t.Run("Go", func(t *testing.T) {
		e := f.open(t, agentProtocols["HTTP API"], waitkind.Approval)
		for _, runs := range []psych.Runs{f.runtime.Runs(), psych.NewRuns(f.runtime.Runs().Store())} {
			if err := runs.Approve(t.Context(), e.run, "", harness.Acme.Principal); !errors.Is(err, runstore.ErrOwnApproval) {
				t.Errorf("the user's approval: %v", err)
			}
		}
		check(t, f.runtime.Runs().Approve(t.Context(), e.run, "", "dee"))
		if got := e.decision(); got.Decider != journal.DeciderOther {
			t.Errorf("the decision is %+v", got)
		}
	})
}

func TestByOther_DoesNotApplyToQuestions(t *testing.T) {
	t.Parallel()
	f := newWaitFixture(t, waitkind.Question)
	check(t, f.runtime.SetTenants(map[string]psych.Tenant{"acme": {ApprovalsByOther: true}}))
	p := agentProtocols["HTTP API"]
	e := f.open(t, p, waitkind.Question)
	if response := p.decide(e, choice{action: waitkind.Answer, text: "teal"}); e.decision() == nil {
		t.Errorf("the answer was rejected: %s", response)
	}
}
