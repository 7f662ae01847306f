package gate_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

func TestSeries_IsOnlyForAUsersOwnRun(t *testing.T) {
	settings, err := gate.Compile(approval.Rules{Series: approval.Series{Tools: []string{"*"}}})
	if err != nil {
		t.Fatal(err)
	}
	scheduled := schedule.NewManualRunID(schedule.NewID())
	if schedule.OfRun(scheduled) == "" {
		t.Fatalf("%s is not the ID of a schedule's Run", scheduled)
	}
	for name, run := range map[string]*journal.State{
		"user":            {RunID: "run_1", Started: &journal.RunStarted{}},
		"sub-agent":       {RunID: "run_1-1", Started: &journal.RunStarted{Parent: &journal.Parent{}}},
		"schedule":        {RunID: scheduled, Started: &journal.RunStarted{}},
		"gateway call":    {RunID: "run_1", Started: &journal.RunStarted{Client: "editor"}},
		"gateway message": {RunID: "run_1", Started: &journal.RunStarted{Relayed: true}},
		"gateway agent":   {RunID: "run_1", Started: &journal.RunStarted{AgentClient: journal.AgentClient{Spec: "support"}}},
	} {
		rules := gate.Rules{Process: settings}
		call := gate.NewCall(run, "c", nil).Of(gate.NewTool("docs__edit", "docs", "edit", narrow.Write), []byte(`{}`))
		isOffered := rules.Decide(call).Offer != nil
		call.Series = &journal.Series{}
		isCovered := rules.Decide(call).Verdict == journal.VerdictAllow
		if want := name == "user"; isOffered != want || isCovered != want {
			t.Errorf("%s: a series is offered: %t, and covers the call: %t", name, isOffered, isCovered)
		}
	}
}
