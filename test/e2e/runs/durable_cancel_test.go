package runs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// checkCancelled checks that a Run recorded who cancelled it before it was aborted.
func checkCancelled(t testing.TB, store journal.Store, id, by string) {
	t.Helper()
	found := false
	for _, record := range recordsOf(t, store, id) {
		switch entry := record.Entry.(type) {
		case journal.CancelRequested:
			found = entry.By == by
		case journal.RunFinished:
			if !found || entry.State != journal.StateAborted || entry.Error.Kind != failure.KindCancelled {
				t.Errorf("Run ended %+v, cancelled by %q: %v", entry, by, found)
			}
			return
		}
	}
	t.Error("it has no end")
}

// Cancel writes a record, and the process that owns the Run sends the cancellation to the server.
func TestCancel_FromAnotherProcess(t *testing.T) {
	t.Parallel()
	store, entered := harness.NewStore(t), make(chan struct{})
	hanging := harness.Tool("read", nil)
	hanging.Call = func(ctx context.Context, _ mcptest.Call) mcptest.Result {
		close(entered)
		<-ctx.Done()
		return mcptest.Text("late")
	}
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(hanging))
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__read", `{}`)), harness.Say("done"))), nil)
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(server)), "go")
	if err != nil {
		t.Fatal(err)
	}
	<-entered
	if err := psych.NewRuns(store).Cancel(t.Context(), run.ID(), "ann"); err != nil {
		t.Fatal(err)
	}
	if result, err := run.Wait(t.Context()); result.State != journal.StateAborted || failure.KindOf(err) != failure.KindCancelled {
		t.Errorf("Run ended %+v (%v)", result, err)
	}
	server.WaitFor("notifications/cancelled", 1)
	checkCancelled(t, store, run.ID(), "ann")
	if outcome := outcomesOf(t, store, run.ID())["a"]; outcome.Outcome != journal.OutcomeUnknown {
		t.Errorf("the call ended %+v", outcome)
	}
	if err := runtime.Runs().Cancel(t.Context(), run.ID(), "bob"); failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), "has already finished (aborted)") {
		t.Errorf("second Cancel: %v", err)
	}
	// The next Run starts immediately.
	if next, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), "go on"); err != nil {
		t.Error(err)
	} else if next.Cancel(); next.ID() == run.ID() {
		t.Error("it is the same run")
	}
}

func TestCancel_AbortsSuspendedRun(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(harness.Call("w", "crm__write", `{}`)), harness.Say("done"))), nil)
	id, _ := startSuspended(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server.Server)))
	if err := runtime.Runs().Cancel(t.Context(), id, "ann"); err != nil {
		t.Fatal(err)
	}
	checkCancelled(t, store, id, "ann")
	if err := runtime.Runs().Approve(t.Context(), id, "w", "ann"); err == nil {
		t.Error("a call of a cancelled Run was approved")
	}
	if outcome := outcomesOf(t, store, id)["w"]; outcome.Outcome != journal.OutcomeRefused || server.Ran()[1] != 0 {
		t.Errorf("the call ended %+v", outcome)
	}
	if statusOf(t, runtime, id) != "aborted" {
		t.Errorf("Run is %s", statusOf(t, runtime, id))
	}
}

func TestCancel_WaitsForUninterruptibleTool(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		entered, release := make(chan struct{}, 2), make(chan struct{})
		must := psych.NewTool("must", "Must end.", func(ctx context.Context, _ messages.Scope, _ struct{}) (string, error) {
			entered <- struct{}{}
			<-release
			return "ended", ctx.Err()
		}).ReadOnly().Uninterruptible()
		may := psych.NewTool("may", "May end.", func(ctx context.Context, _ messages.Scope, _ struct{}) (string, error) {
			entered <- struct{}{}
			<-ctx.Done()
			return "", ctx.Err()
		}).ReadOnly()
		store := harness.NewStore(t)
		runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "must", `{}`), harness.Call("b", "may", `{}`)), harness.Say("done"))), func(o *psych.Options) {
			o.Tools = []psych.HostTool{must, may}
		})
		begin := func(deadline time.Duration) *psych.Run {
			run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, func(s *spec.Spec) {
				s.Tools, s.Limits.Deadline = []string{"must", "may"}, deadline
			}), "go")
			if err != nil {
				t.Fatal(err)
			}
			<-entered
			<-entered
			return run
		}
		late := begin(time.Second)
		if result, err := late.Wait(t.Context()); result.State != journal.StateFailed || failure.KindOf(err) != failure.KindDeadlineExceeded {
			t.Errorf("the deadline waited for the tool: %+v (%v)", result, err)
		}
		run := begin(time.Minute)
		run.Cancel()
		for record := range run.Records() {
			if record.Entry.Type() == journal.TypeCancelRequested {
				close(release)
			}
		}
		finished := outcomesOf(t, store, run.ID())
		if got := finished["a"]; got.Outcome != journal.OutcomeOK || got.Result != "ended" {
			t.Errorf("uninterruptible call ended %+v", got)
		}
		if got := finished["b"]; got.Outcome != journal.OutcomeUnknown {
			t.Errorf("interruptible call ended %+v", got)
		}
		checkCancelled(t, store, run.ID(), "")
		if got := outcomesOf(t, store, late.ID())["a"]; got.Outcome != journal.OutcomeUnknown {
			t.Errorf("over the deadline it ended %+v", got)
		}
	})
}

// A Run suspends for consent both when listing tools requires it and when a call needs more scopes.
func TestRun_SuspendsUntilUserConsents(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, harness.ScopedServer())
	server.On("/.well-known/oauth-protected-resource/mcp", mcptest.JSON(fmt.Sprintf(
		`{"resource":%q,"authorization_servers":[%q]}`, server.URL(), as.Issuer())))
	store, tokens := harness.NewStore(t), memory.New()
	process := func(redirect psych.AuthorizationRedirect) *psych.Runtime {
		model := harness.Play(harness.Ask(harness.Call("b", "crm__find", `{}`)), harness.Say("done"))
		return newDurableRuntime(t, store, psych.UseModel(model), func(o *psych.Options) {
			o.MCP.TokenStore, o.MCP.Redirect = tokens, redirect
		})
	}
	id, waits := startSuspended(t, process(nil), harness.OAuthAgent(t, server, harness.UserGrant))
	if len(waits) != 1 || waits[0].Reason != journal.ReasonAuthorization || waits[0].CallID != "" || waits[0].Server != "crm" {
		t.Errorf("Run waits for %+v", waits)
	}
	if result := resumeAndWait(t, process(nil), id); result.State != psych.StateSuspended {
		t.Errorf("without consent the Run is %+v", result)
	}
	if _, err := harness.Probe(t, process(&harness.Consent{}), server, harness.UserGrant); err != nil {
		t.Fatal(err)
	}
	result := resumeAndWait(t, process(nil), id)
	if result.State != psych.StateSuspended || len(result.Waits) != 1 || result.Waits[0].CallID != "b" || result.Waits[0].Reason != journal.ReasonAuthorization {
		t.Errorf("after partial consent the Run is %+v", result)
	}
	if result := resumeAndWait(t, process(&harness.Consent{}), id); result.State != journal.StateCompleted {
		t.Errorf("after full consent the Run is %+v", result)
	}
	for callID, outcome := range outcomesOf(t, store, id) {
		if outcome.Outcome != journal.OutcomeOK {
			t.Errorf("the call %s ended %+v", callID, outcome)
		}
	}
}
