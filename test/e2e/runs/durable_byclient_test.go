package runs_test

import (
	"context"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// The process that recovers a Run whose client has disconnected aborts it without calling the model.
func TestByClient_AbortsRunOfDisconnectedClient(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, abortsRunOfDisconnectedClient) // an approved call waits for its client for one lease
}

func abortsRunOfDisconnectedClient(t testing.TB) {
	store, server := harness.NewStore(t), harness.NewLedger(t)
	version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
	model := harness.Play(harness.Say("I was not meant to be asked"))
	asked := journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "call", Name: "crm__write", Arguments: `{}`}}}
	held := journal.Suspended{Reason: journal.ReasonApproval, CallID: "call", Name: "crm__write", ExpiresAt: time.Now().Add(time.Hour)}
	for id, left := range map[string][]journal.Entry{
		"run_begun": nil,
		"run_sent": {
			journal.TurnStarted{Turn: 1}, asked,
			journal.ToolCallStarted{CallID: "call", Name: "crm__write", Server: "crm", Tool: "write", Arguments: []byte(`{}`)},
		},
		"run_approved": {journal.TurnStarted{Turn: 1}, asked, held, journal.Resumed{Reason: journal.ReasonApproval, CallID: "call", Approved: true, By: "bob"}},
	} {
		began := journal.RunStarted{
			Spec: "agent", Version: version.Hash(), Scope: harness.Acme, Input: "crm__write", Owner: "owner_gone", Client: "inspector", Definition: version.Canonical(),
		}
		for i, entry := range append([]journal.Entry{began}, left...) {
			record := journal.Record{RunID: id, Seq: int64(i) + 1, At: time.Now(), Entry: entry}
			if err := store.Append(t.Context(), id, int64(i), []journal.Record{record}); err != nil {
				t.Fatal(err)
			}
		}
	}
	runtime := newDurableRuntime(t, store, psych.UseModel(model), nil)
	startServing(t, runtime)
	for id, outcome := range map[string]journal.Outcome{"run_begun": "", "run_sent": journal.OutcomeUnknown, "run_approved": journal.OutcomeRefused} {
		harness.Eventually(t, id+" ends", func() bool { return statusOf(t, runtime, id) == "aborted" })
		if call := outcomesOf(t, store, id)["call"]; call.Outcome != outcome {
			t.Errorf("the call of %s ended %+v", id, call)
		}
	}
	if len(model.Requests) != 0 || server.Ran() != [3]int32{} {
		t.Errorf("the model was called %d times, and the tools ran %v times", len(model.Requests), server.Ran())
	}
}

func TestByClient_CloseWaitsForCall(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		entered, release := make(chan struct{}), make(chan struct{})
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("read", func(mcptest.Call) mcptest.Result { close(entered); <-release; return mcptest.Text("read") })))
		runtime := newDurableRuntime(t, harness.NewStore(t), nil, nil)
		run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(server)), "crm__read", psych.ByClient("inspector", psych.Client{Tool: "crm__read"}))
		if err != nil {
			t.Fatal(err)
		}
		<-entered
		closed := make(chan error, 1)
		go func() { closed <- runtime.Close(context.Background()) }()
		time.AfterFunc(200*time.Millisecond, func() { close(release) })
		if result, err := run.Wait(t.Context()); err != nil || result.State != journal.StateCompleted {
			t.Errorf("the run ended %+v, %v", result, err)
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}

func TestByClient_ContactsOnlyTargetServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := harness.NewLedger(t)
		version := harness.Agent(t, nil, harness.ServerSpec(server.Server), spec.Server{Name: "away", URL: "http://127.0.0.1:1/"}, spec.Server{Name: "locked", URL: server.URL(), Credential: "none"})
		runtime := newDurableRuntime(t, harness.NewStore(t), nil, nil)
		for name, says := range map[string]string{
			"crm__read": "read done", "away__read": `the server "away" is unavailable`, "locked__read": "no credential",
			"crm__drop": "which needs the approver or self_approver role",
		} {
			run, err := runtime.Start(t.Context(), harness.Acme, version, name, psych.ByClient("inspector", psych.Client{Tool: name}))
			if err != nil {
				t.Fatal(err)
			}
			if result, err := run.Wait(t.Context()); err != nil || result.State != journal.StateCompleted {
				t.Errorf("%s: the run ended %+v, %v", name, result, err)
			}
			transcript := harness.Follow(t, run)
			if call := transcript.Finished["call"]; !strings.Contains(call.Result, says) {
				t.Errorf("%s: the client reads %q", name, call.Result)
			}
			if asked := transcript.Turns[0].Servers; len(asked) != 1 || !strings.HasPrefix(name, asked[0].Name) {
				t.Errorf("%s: the servers %+v were asked", name, asked)
			}
		}
		offered, err := bridge.Engine(runtime).Offer(t.Context(), harness.Acme, version, psych.Client{}, nil)
		if err != nil || len(offered.Shown) != 3 || !strings.Contains(offered.Lines, "away: unavailable") {
			t.Errorf("%+v, %v", offered, err)
		}
		if again, err := bridge.Engine(runtime).Offer(t.Context(), harness.Acme, version, psych.Client{}, offered); err != nil || again != offered {
			t.Errorf("nothing has changed, and another offer is made (%v)", err)
		}
		full := newDurableRuntime(t, harness.NewStore(t), nil, func(o *psych.Options) { o.MaxRuns, o.MaxRunsPerTenant = 1, 1 })
		held := mcptest.NewServer(t, mcptest.Tools(harness.Tool("wait", func(mcptest.Call) mcptest.Result { time.Sleep(time.Second); return mcptest.Text("") })))
		for i, kind := range []failure.Kind{"", failure.KindBusy} {
			_, err := full.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(held)), "x", psych.ByClient("inspector", psych.Client{Tool: "crm__wait"}))
			if (err == nil) != (kind == "") || err != nil && failure.KindOf(err) != kind {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

func TestByClient_ServeLeavesApprovedCallToClient(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store, server := harness.NewStore(t), harness.NewLedger(t)
		longLease := func(o *psych.Options) { o.Lease = 10 * time.Second }
		first, second := newDurableRuntime(t, store, nil, longLease), newDurableRuntime(t, store, psych.UseModel(harness.Play()), longLease)
		startServing(t, second)
		version, asks := harness.Agent(t, nil, harness.ServerSpec(server.Server)), psych.ByClient("inspector", psych.Client{Tool: "crm__drop", Approves: true})
		run, err := first.Start(t.Context(), harness.Acme, version, "crm__drop", asks)
		if err != nil {
			t.Fatal(err)
		}
		waitsOf(t, run)
		if err := first.Runs().Approve(t.Context(), run.ID(), "", "ann"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(1200 * time.Millisecond) // Serve polls twice in this time
		again, err := first.Resume(t.Context(), run.ID(), asks)
		if err != nil {
			t.Fatal(err)
		}
		if result, err := again.Wait(t.Context()); err != nil || result.State != journal.StateCompleted || server.Ran() != [3]int32{0, 0, 1} {
			t.Errorf("the run ended %+v, %v, and the tools ran %v times", result, err, server.Ran())
		}
	})
}
