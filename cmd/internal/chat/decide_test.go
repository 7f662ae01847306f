package chat_test

import (
	"context"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cmd/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// waitingRun is a Run that calls the tool drop in two turns, and waits for the approval of the first call.
type waitingRun struct {
	runtime *psych.Runtime
	ledger  *harness.Ledger
	version spec.Version
	id      string
	shown   psych.Result
}

func startWaitingRun(t *testing.T, tenants map[string]psych.Tenant) waitingRun {
	w := waitingRun{ledger: harness.NewLedger(t)}
	w.runtime = harness.Start(t, psych.Options{
		Store:   harness.NewStore(t),
		Model:   psych.UseModel(harness.ScriptFollower{}),
		MCP:     &psych.MCP{},
		Tenants: tenants,
	})
	w.version = harness.Agent(t, nil, harness.ServerSpec(w.ledger.Server))
	run, err := w.runtime.Start(t.Context(), harness.Acme, w.version, harness.Steps(`crm__drop {"n":1}`, `crm__drop {"n":2}`))
	testfail.On(t, err)
	w.id = run.ID()
	w.shown, err = run.Wait(t.Context())
	testfail.On(t, err)
	return w
}

// prompt lets the Run's user decide the first call, and returns the notes that they see.
func (w waitingRun) prompt(t *testing.T, nextLine func() string) string {
	var notes strings.Builder
	decider := chat.Decider{
		Recorder: agentrun.RunsOf(bridge.Engine(w.runtime)).Recorder(harness.Acme.Principal),
		RunID:    w.id,
		Seq:      w.shown.Seq,
		Screen:   chat.Screen{Notes: &notes, Width: func() int { return 400 }},
		Ask:      func(context.Context, string) (string, error) { return nextLine(), nil },
	}
	testfail.On(t, decider.Decide(t.Context(), w.shown.Waits[0]))
	return notes.String()
}

// wantOneDenial checks that the Run's only decision is a denial, and that no call was sent.
func (w waitingRun) wantOneDenial(t *testing.T) {
	t.Helper()
	records, err := w.runtime.Runs().Records(t.Context(), w.id, 0)
	testfail.On(t, err)
	var decisions []journal.Resumed
	for _, record := range records {
		if decision, ok := record.Entry.(journal.Resumed); ok {
			decisions = append(decisions, decision)
		}
	}
	if len(decisions) != 1 || decisions[0].Approved || w.ledger.Ran() != [3]int32{} {
		t.Errorf("the decisions are %+v, and the executions %v", decisions, w.ledger.Ran())
	}
}

func TestPrompt_UserCannotApproveWhenAnotherMust(t *testing.T) {
	w := startWaitingRun(t, map[string]psych.Tenant{"acme": {ApprovalsByOther: true}})
	lines := []string{"y", `e {"n":3}`, "n"}
	notes := w.prompt(t, func() string {
		line := lines[0]
		lines = lines[1:]
		return line
	})
	if strings.Count(notes, "someone other than") != 2 {
		t.Errorf("the notes are %s", notes)
	}
	w.wantOneDenial(t)
}

var dropsForFinance = map[string]psych.Tenant{
	"acme": {Rules: []approval.Rule{{Name: "drops", Then: journal.VerdictAsk, Approvers: []string{"finance"}}}},
}

func TestPrompt_UserCanOnlyDenyACallThatWaitsForAGroup(t *testing.T) {
	w := startWaitingRun(t, dropsForFinance)
	lines := []string{"y", "", `e {"n":3}`, "n"}
	notes := w.prompt(t, func() string {
		line := lines[0]
		lines = lines[1:]
		return line
	})
	if strings.Count(notes, "only a member of finance") != 3 {
		t.Errorf("the notes are %s", notes)
	}
	w.wantOneDenial(t)
}

func TestPrompt_EndsOnceAGroupHasDecided(t *testing.T) {
	w := startWaitingRun(t, dropsForFinance)
	notes := w.prompt(t, func() string {
		testfail.On(t, w.runtime.Runs().Deny(t.Context(), w.id, "", "fay", ""))
		return ""
	})
	if notes != "" {
		t.Errorf("the notes are %s", notes)
	}
	w.wantOneDenial(t)
}

func TestPrompt_LateApprovalDoesNotReachNextCall(t *testing.T) {
	w := startWaitingRun(t, nil)
	notes := w.prompt(t, func() string {
		testfail.On(t, w.runtime.Runs().Deny(t.Context(), w.id, "", "dee", ""))
		run, err := w.runtime.Resume(t.Context(), w.id)
		testfail.On(t, err)
		if next, err := run.Wait(t.Context()); err != nil || len(next.Waits) != 1 {
			t.Fatalf("the second call does not wait: %+v, %v", next, err)
		}
		return "y"
	})
	if !strings.Contains(notes, "earlier turn") {
		t.Errorf("the notes are %s", notes)
	}
	w.wantOneDenial(t)
}

func TestPrompt_AsksWhetherToRunALostCallAgain(t *testing.T) {
	ledger := harness.NewLedger(t)
	ledger.Server.On(mcptest.CallOf("drop"), mcptest.Execute().Then(mcptest.Close()).Once())
	runtime := harness.Start(t, psych.Options{
		Store:     harness.NewStore(t),
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{},
		Approvals: approval.Rules{Selectors: []string{}},
	})
	version := harness.Agent(t, nil, harness.ServerSpec(ledger.Server))
	run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("crm__drop {}", "crm__drop {}"))
	testfail.On(t, err)
	shown, err := run.Wait(t.Context())
	testfail.On(t, err)
	var question string
	decider := chat.Decider{
		Recorder: agentrun.RunsOf(bridge.Engine(runtime)).Recorder(harness.Acme.Principal),
		RunID:    run.ID(),
		Seq:      shown.Seq,
		Screen:   chat.Screen{Notes: &strings.Builder{}, Width: func() int { return 400 }},
		Ask: func(_ context.Context, label string) (string, error) {
			question = label
			return "y", nil
		},
	}
	testfail.On(t, decider.Decide(t.Context(), shown.Waits[0]))
	run, err = runtime.Resume(t.Context(), run.ID())
	testfail.On(t, err)
	_, err = run.Wait(t.Context())
	testfail.On(t, err)
	if !strings.HasPrefix(question, "This may already have run. Run crm__drop again?") || ledger.Ran() != [3]int32{0, 0, 2} {
		t.Errorf("the question is %q, and the executions are %v", question, ledger.Ran())
	}
}

func TestPrompt_ApprovalCoversOnlyTheMessagesShownBeforeIt(t *testing.T) {
	for _, isShown := range []bool{true, false} {
		w := startWaitingRun(t, nil)
		steer := func() {
			_, err := w.runtime.As(harness.Acme).Send(t.Context(), w.id, w.version, "Do not drop it", psych.Steer())
			testfail.On(t, err)
		}
		if isShown {
			steer()
		}
		notes := w.prompt(t, func() string {
			if !isShown {
				steer()
			}
			return "y"
		})
		run, err := w.runtime.Resume(t.Context(), w.id)
		testfail.On(t, err)
		_, err = run.Wait(t.Context())
		testfail.On(t, err)
		wasSent := w.ledger.Ran() != [3]int32{}
		if wasSent != isShown || strings.Contains(notes, "Do not drop it") != isShown || strings.Contains(notes, "put off") == isShown {
			t.Errorf("the call was sent: %t, and the notes are %q", wasSent, notes)
		}
	}
}
