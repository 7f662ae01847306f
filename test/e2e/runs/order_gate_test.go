package runs_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

func TestCallOrder_DeniedOrFailedCallSkipsNothing(t *testing.T) {
	t.Parallel()
	server := newNotebook(t)
	run := startOrdered(t, server.agent(t, ""), holdsSign, []string{note("sign", "a", 0), `crm__add {"lose":true}`, note("add", "c", 0)})
	waits := waitsOf(t, run.Run)
	check(t, run.runtime.Runs().Deny(t.Context(), run.ID(), waits[0].CallID, "ann", ""))
	if run.approve(); run.outcomes() != "refused unknown ok" || server.text("") != "c" {
		t.Errorf("the outcomes are %q, and the text is %q", run.outcomes(), server.text(""))
	}
}

// The limit has room for one call of add. If the previews counted, the first would not be sent at its turn.
func TestCallOrder_PreviewCountsNothing(t *testing.T) {
	t.Parallel()
	rules := holdsSign
	rules.Custom = []approval.Rule{{
		Name:  "once",
		Tools: []string{"crm__add"},
		Total: &approval.Total{Of: "1", Max: new(1.0), Per: "user", Period: "month"},
		Then:  journal.VerdictDeny,
	}}
	server := newNotebook(t)
	calls := []string{note("sign", "a", 0), note("add", "b", 0), note("add", "c", 0), note("sign", "d", 0)}
	run := startOrdered(t, server.agent(t, ""), rules, calls)
	waits := waitsOf(t, run.Run)
	if len(waits) != 2 || run.outcomes() != "- - - -" {
		t.Fatalf("the Run waits for %+v, with the outcomes %q", waits, run.outcomes())
	}
	if run.approve(waits...); run.outcomes() != "ok ok refused ok" || server.text("") != "abd" {
		t.Errorf("the outcomes are %q, and the text is %q", run.outcomes(), server.text(""))
	}
}

// The second call is no retry of the first, because the model wrote both before it saw an outcome. The retry in the next
// turn is the call to hold.
func TestCallOrder_OnlyTheRealRetryOfALostWriteIsHeld(t *testing.T) {
	t.Parallel()
	rules := approval.Rules{
		Selectors: []string{},
		Custom:    []approval.Rule{{Name: "after-unknown", When: "tool.name in unknown", Then: journal.VerdictAsk}},
	}
	const lost = `crm__add {"lose":true}`
	for name, first := range map[string][]string{
		"its own":       {lost},
		"a sub-agent's": {fmt.Sprintf(`helper {"task":%q}`, harness.Steps(lost)), `crm__jot {"ms":60000}`},
	} {
		harness.Virtual(t, func(t testing.TB) {
			server := newNotebook(t)
			helper := harness.Agent(t, func(s *spec.Spec) { s.Name = "helper" }, harness.ServerSpec(server.Server)).Spec()
			version := harness.Agent(t, func(s *spec.Spec) {
				s.CallOrder = spec.CallOrderStrict
				s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
			}, harness.ServerSpec(server.Server))
			run := startOrdered(t, version, rules, append(first, note("add", "b", 0)), []string{note("add", "retry", 0)})
			waits := waitsOf(t, run.Run)
			if server.text("") != "b" || len(waits) != 1 || waits[0].Rule != "after-unknown" {
				t.Errorf("after %s lost write, the text is %q, and the Run waits for %+v", name, server.text(""), waits)
			}
		})
	}
}
