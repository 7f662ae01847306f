package policy_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// A backend's function times out, which its library reports as an unknown outcome.
func TestFunctions_HoldOnlyTheEqualRepeatOfALostWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		const pay7, pay8, find = `client__pay {"order":7}`, `client__pay {"order":8}`, `client__find {}`
		store := harness.NewStore(t)
		rules := approval.Rules{Selectors: []string{}}
		n := startNode(t, psych.Options{Store: store, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: rules}, nil)
		start := func(thread string, calls ...string) string {
			var message conversation.Message
			message.Scope = harness.Acme
			message.Version = harness.Agent(t, func(agent *spec.Spec) { agent.ClientTools = true })
			message.Input = inTurns(calls...)
			message.Thread = thread
			message.ClientTools = []journal.ClientTool{
				{Name: "find", InputSchema: []byte(`{"type":"object"}`), ReadOnly: true, Claimable: true},
				{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true},
			}
			return n.wait(n.runtime.Resume(t.Context(), must(bridge.Engine(n.runtime).Conversations.Send(t.Context(), message))(t).RunID))
		}
		execute := func(id string, outcome journal.Outcome) {
			t.Helper()
			claimant := claimantOf(n.runtime, n.waits(id)[0].CallID)
			_, _, err := runstore.Claim(t.Context(), store, id, claimant, time.Hour)
			check(t, err)
			check(t, runstore.ReturnResult(t.Context(), store, id, claimant, runstore.Result{Outcome: outcome, Text: "text"}))
			n.wait(n.runtime.Resume(t.Context(), id))
		}

		id := start("first", find, find, pay7, pay8, pay7)
		for _, outcome := range []journal.Outcome{journal.OutcomeUnknown, journal.OutcomeOK, journal.OutcomeUnknown, journal.OutcomeOK} {
			execute(id, outcome)
		}
		n.held(id, gate.AfterUnknown)
		n.held(start("second", pay7), gate.AfterUnknown)
		execute(n.confirmAndResume(id), journal.OutcomeOK)
		only[journal.RunFinished](n, id)

		if changes, _ := backtest(t, store, rules); len(changes) > 0 {
			t.Errorf("a test of the same rules reports the changes %q", changes)
		}
	})
}
