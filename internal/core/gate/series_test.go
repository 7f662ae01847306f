package gate_test

import (
	"testing"
	"time"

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
		run.Series = []journal.Series{{Name: "docs__edit", Calls: 1, ExpiresAt: time.Now().Add(time.Hour)}}
		call.Series = call.SeriesIn(run, nil, "c", "", time.Now())
		if call.Series.Covers(&rules) {
			t.Errorf("%s: the series covers the call before its end has been read", name)
		}
		call.Series.NotEnded = true
		isCovered := rules.Decide(call).Verdict == journal.VerdictAllow
		if want := name == "user"; isOffered != want || isCovered != want {
			t.Errorf("%s: a series is offered: %t, and covers the call: %t", name, isOffered, isCovered)
		}
	}
}

// A series has only its tool's public name, which a pattern for the server's own name does not match.
func TestSeries_IsListedUnlessItsToolIsKnownToBeUnlisted(t *testing.T) {
	settings, err := gate.Compile(approval.Rules{Series: approval.Series{Tools: []string{"docs__edit.v2", "docs__add"}}})
	if err != nil {
		t.Fatal(err)
	}
	for tool, want := range map[string]bool{"edit.v2": true, "add": true, "edit": false, "edit_v2": false} {
		series := journal.Series{Name: narrow.PublicName("docs", tool), Calls: 1, ExpiresAt: time.Now().Add(time.Hour)}
		use := gate.NextUse(&journal.State{}, series, time.Now())
		use.NotEnded = true
		if got := use.Covers(&gate.Rules{Process: settings}); got != want {
			t.Errorf("the series of %s is in force: %t", tool, got)
		}
	}
}
