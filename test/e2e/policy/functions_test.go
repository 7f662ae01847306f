package policy_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// The model calls a read-only function, and then a write whose outcome is unknown. Only the write needs approval, its
// rule sees every label, and an evaluation replays both.
func TestFunctions_BringLabelsAndAreReplayed(t *testing.T) {
	ctx := t.Context()
	store := harness.NewStore(t)
	script := &recorder{scripts: map[string][]scripted.Turn{
		"m": {call("client__find", `{}`), call("client__pay", `{}`), {Text: "Done."}},
	}}
	version := harness.Agent(t, func(s *spec.Spec) { s.ClientTools = true })
	options := psych.Options{
		Model: psych.UseModel(script),
		Store: store,
		Approvals: approval.Rules{
			Labels: map[string][]string{"untrusted": {"web__*"}, "private": {"crm__*"}},
			Custom: []approval.Rule{{Name: "payments", Tools: []string{"client__pay"}, Then: "ask"}},
		},
	}
	runtime := harness.Start(t, options)

	var message conversation.Message
	message.Scope = harness.Acme
	message.Version = version
	message.Input = "Pay"
	message.Thread = "t"
	message.ClientTools = []journal.ClientTool{
		{Name: "find", InputSchema: []byte(`{"type":"object"}`), ReadOnly: true, Claimable: true},
		{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true},
	}
	id := must(bridge.Engine(runtime).Conversations.Send(ctx, message))(t).RunID
	resume := func() psych.Result { return must(must(runtime.Resume(ctx, id))(t).Wait(ctx))(t) }
	execute := func(outcome journal.Outcome) {
		claimant := claimantOf(runtime, resume().Waits[0].CallID)
		_, _, err := runstore.Claim(ctx, store, id, claimant, time.Hour)
		testfail.On(t, err)
		testfail.On(t, runstore.ReturnResult(ctx, store, id, claimant, runstore.Result{Outcome: outcome, Text: "text"}))
	}

	execute(journal.OutcomeOK)
	held := resume().Waits[0]
	if held.Reason != journal.ReasonApproval || len(held.Labels) != 2 {
		t.Fatalf("after the read-only function, the Run waits for %+v", held)
	}
	testfail.On(t, runtime.Runs().Approve(ctx, id, held.CallID, "cho"))
	execute(journal.OutcomeUnknown)
	resume()

	original := script.take()
	text := export(t, store, id)
	if !strings.Contains(text, "class: read-only") || !strings.Contains(text, "outcome: unknown") {
		t.Errorf("the case lacks the class or the outcome:\n%s", text)
	}
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: version}.Run(ctx, load(t, text)),
		"as recorded | pass | warning: a call of client__pay was sent and its outcome is unknown; check whether it took effect (write_unknown)")
	if diff := difference(original, script.take()); diff != "" {
		t.Errorf("requests (-recorded +evaluated):\n%s\ncase:\n%s", diff, text)
	}
}

// A client executes a write, and the Run has an actor because a host tool is running too. Then the Run is cancelled.
func TestFunctions_ExecutingRunWaitsForACancelledWrite(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name    string
		want    journal.Outcome
		lease   time.Duration
		restart bool
	}{
		{"result", journal.OutcomeOK, time.Hour, false},
		{"no result", journal.OutcomeUnknown, 2 * time.Second, false},
		{"result after a restart", journal.OutcomeOK, time.Hour, true},
		{"no result after a restart", journal.OutcomeUnknown, 4 * time.Second, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				checkCancelledWrite(t, test.want, test.lease, test.restart, faults.New(t))
			})
		})
	}
}

func TestFunctions_CancelledRunSurvivesAPanicWhileItWaits(t *testing.T) {
	t.Parallel()
	for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
		fault := faults.Fault{What: what, Where: "run", On: "resultPollDue", When: faults.Nth(1)}
		t.Run(fault.String(), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				plan := faults.New(t, fault)
				checkCancelledWrite(t, journal.OutcomeUnknown, time.Minute, false, plan)
				if len(plan.Hits()) != 1 {
					t.Error("the fault did not trigger")
				}
			})
		})
	}
}

func checkCancelledWrite(t testing.TB, want journal.Outcome, lease time.Duration, restart bool, plan *faults.Plan) {
	ctx := t.Context()
	store := harness.NewStore(t)
	started := make(chan struct{})
	stopped := make(chan struct{})
	hang := psych.NewTool("hang", "Hangs.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
		close(started)
		<-ctx.Done()
		close(stopped)
		return "", ctx.Err()
	})
	options := psych.Options{
		Model:     psych.UseModel(harness.Play(harness.Ask(harness.Call("pay", "client__pay", `{}`), harness.Call("hang", "hang", `{}`)))),
		Store:     store,
		Tools:     []psych.HostTool{hang},
		Faults:    plan,
		Approvals: approval.Rules{Never: []string{"client__pay"}},
	}
	runtime := harness.Start(t, options)
	var message conversation.Message
	message.Scope = harness.Acme
	message.Version = harness.Agent(t, func(s *spec.Spec) {
		s.ClientTools = true
		s.Tools = []string{"hang"}
		s.CallOrder = spec.CallOrderNone
	})
	message.Input = "Pay"
	message.ClientTools = []journal.ClientTool{{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true}}
	id := must(bridge.Engine(runtime).Conversations.Send(ctx, message))(t).RunID
	must(must(runtime.Resume(ctx, id))(t).Wait(ctx))(t)

	claimant := claimantOf(runtime, "pay")
	_, until, err := runstore.Claim(ctx, store, id, claimant, lease)
	testfail.On(t, err)
	testfail.On(t, runtime.Runs().Approve(ctx, id, "hang", "cho"))
	must(runtime.Resume(ctx, id))(t)
	<-started
	testfail.On(t, runtime.Runs().Cancel(ctx, id, "ann"))
	<-stopped
	if restart {
		testfail.On(t, runtime.Close(ctx))
		runtime = harness.Start(t, options)
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		serving.Go(func() { testfail.Note(t, runtime.Serve(ctx)) })
	}
	if want == journal.OutcomeOK {
		testfail.On(t, runstore.ReturnResult(ctx, store, id, claimant, runstore.Result{Outcome: journal.OutcomeOK, Text: "paid"}))
	}

	var got journal.Outcome
	for record, err := range runtime.Runs().Follow(ctx, id, 0) {
		testfail.On(t, err)
		if finished, _ := record.Entry.(journal.ToolCallFinished); finished.CallID == "pay" {
			got = finished.Outcome
			if got == journal.OutcomeUnknown && record.At.Before(until.Truncate(time.Millisecond)) {
				t.Errorf("the write became unknown at %s, although its claim lasts until %s", record.At, until)
			}
		}
	}
	if got != want {
		t.Errorf("with a lease of %s, the write is %s", lease, got)
	}
}
