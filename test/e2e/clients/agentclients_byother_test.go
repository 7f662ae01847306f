package clients_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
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
	t.Run("terminal", func(t *testing.T) {
		e := f.open(t, agentProtocols["HTTP API"], waitkind.Approval)
		shown, err := f.runtime.Wait(t.Context(), e.run)
		check(t, err)
		var notes strings.Builder
		lines := []string{"y", `e {"amount":1}`, "n"}
		decider := chat.Decider{
			Recorder: agentrun.NewRecorder(agentrun.EngineOf(f.runtime), "ann"), RunID: e.run, Seq: shown.Seq,
			Screen: chat.Screen{Notes: &notes, Width: func() int { return 400 }},
			Ask: func(context.Context, string) (line string, _ error) {
				line, lines = lines[0], lines[1:]
				return line, nil
			},
		}
		check(t, decider.Decide(t.Context(), shown.Waits[0]))
		if got := e.decision(); got.Approved || strings.Count(notes.String(), "someone other than") != 2 {
			t.Errorf("the decision is %+v, after the notes %s", got, notes.String())
		}
	})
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
