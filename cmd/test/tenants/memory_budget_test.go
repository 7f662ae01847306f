package tenants_test

import (
	"context"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var memoryGlobex = messages.Scope{Tenant: "globex", Principal: "gus"}

func TestBudget_WaitForMemoryDoesNotTimeOutCallOrBlockOtherTenants(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const callTimeout, size = 15 * time.Second, 1 << 20
	transports := map[string][]mcptest.Option{
		"JSON": {mcptest.Modern()}, "event stream": {mcptest.Modern(), mcptest.EventStream(), mcptest.TLS()},
		"held open": {mcptest.Legacy("2025-11-25"), mcptest.EventStream()}, "HTTP+SSE": {mcptest.HTTPSSE()}, "stdio": nil,
	}
	// The cases wait concurrently to save time, because each must wait longer than the call timeout and the
	// Run's grace period.
	var finish []func()
	for name, options := range transports {
		granted := psych.Tenant{Launchers: []string{"local"}}
		settings := psych.Options{
			Store: harness.NewStore(t), MemoryBytes: 32 << 20, MCP: &psych.MCP{CallTimeout: callTimeout, Elicitation: true},
			Model: psych.UseModel(modelFunc(callThenRepeat)), Tenants: map[string]psych.Tenant{"*": granted},
			Launchers: map[string]launcher.Config{"local": stdiotest.Launcher(t, "")},
		}
		server := spec.Server{Name: "crm", Transport: messages.TransportStdio, Launcher: "local"}
		if options != nil {
			large := harness.Tool("large", func(mcptest.Call) mcptest.Result { return mcptest.Text(strings.Repeat("x", size)) })
			started := mcptest.NewServer(t, append(options, mcptest.Tools(large))...)
			server, settings.RootCAs = harness.ServerSpec(started), mcptest.RootCAs()
		}
		runtime, agent := harness.Start(t, settings), harness.Agent(t, nil, server)
		hog, release := bridge.Engine(runtime).MemoryBudget.Ensure(t.Context(), harness.Acme.Tenant)
		check(t, membudget.Charge(hog, 1<<30))

		run := memoryMust(runtime.Start(t.Context(), harness.Acme, agent, "crm__large {}"))(t)
		harness.Eventually(t, name+": the result waits", func() bool { return runtime.Memory().Waiting == 1 })
		other := memoryMust(runtime.Start(t.Context(), memoryGlobex, agent, "crm__large {}"))(t)
		wantResult := func(run *psych.Run) {
			if result := harness.Follow(t, run).Finished["call1"]; result.Outcome != journal.OutcomeOK || len(result.Result) != size {
				t.Errorf("%s: outcome %s with %d bytes: %v", name, result.Outcome, len(result.Result), result.Error)
			}
		}
		wantResult(other)
		finish = append(finish, func() {
			if usage := runtime.Memory(); usage.Waiting != 1 {
				t.Errorf("%s: the result stopped waiting: %+v", name, usage)
			}
			release()
			wantResult(run)
			wantNothingCharged(t, runtime)
		})
	}
	time.Sleep(callTimeout + 6*time.Second) // real time, because the stdio and TLS cases cannot run in a bubble
	for _, one := range finish {
		one()
	}
}

// One Run fills its tenant's share while it waits for the model.
func TestBudget_RunsLeaveMemoryBetweenTurnsAndAllComplete(t *testing.T) {
	t.Parallel()
	const runs = 6
	server := harness.NewLedger(t)
	runtime := harness.Start(t, psych.Options{
		Store: harness.NewStore(t), MemoryBytes: 4 << 20, MCP: &psych.MCP{}, Approvals: harness.NoApprovals,
		Model: psych.UseModel(modelFunc(func(ctx context.Context, request model.Request) (model.Response, error) {
			switch {
			case request.Messages[0].Text != "go":
				<-ctx.Done()
				return model.Response{}, ctx.Err()
			case len(request.Messages) == 1:
				return harness.Ask(harness.Call("call", "crm__write", "{}")), nil
			default:
				return harness.Say("done"), nil
			}
		})),
	})
	blocker := memoryMust(runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), strings.Repeat("y", 1100<<10)))(t)
	harness.Eventually(t, "the share is full", func() bool { return runtime.Memory().Histories > 1<<20 })
	var started []*psych.Run
	for range runs - 1 {
		started = append(started, memoryMust(runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(server.Server)), "go"))(t))
	}
	harness.Eventually(t, "the Runs wait for memory", func() bool {
		waiting := 0
		for _, run := range memoryMust(runtime.Runs().List(t.Context(), journal.Query{}))(t) {
			if run.WaitsFor == journal.DependencyMemory && run.Owner == "" {
				waiting++
			}
		}
		return waiting == len(started)
	})
	_, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), "", psych.ByClient("test", psych.Client{Tool: "crm__read"}))
	if failure.KindOf(err) != failure.KindBusy {
		t.Errorf("a gateway call of the full tenant returned %v, want Busy", err)
	}
	memoryWait(t, memoryMust(runtime.Start(t.Context(), memoryGlobex, harness.Agent(t, nil, harness.ServerSpec(server.Server)), "go"))(t), journal.StateCompleted)
	blocker.Cancel()
	for _, run := range started {
		memoryWait(t, run, journal.StateCompleted)
	}
	if writes := server.Writes.Load(); writes != runs {
		t.Errorf("the tool ran %d times, want %d", writes, runs)
	}
	wantNothingCharged(t, runtime)
}

func TestBudget_OversizedHistoryFailsOnlyItsRun(t *testing.T) {
	testenv.Bulky(t)
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MemoryBytes: 4 << 20, Model: psych.UseModel(harness.Play(harness.Say("done")))})
		agent := harness.Agent(t, nil)
		large := memoryMust(runtime.Start(t.Context(), harness.Acme, agent, strings.Repeat("x", 41<<20)))(t)
		if _, err := large.Wait(t.Context()); failure.KindOf(err) != failure.KindBudgetExceeded {
			t.Errorf("the Run returned %v, want BudgetExceeded", err)
		}
		if _, err := runtime.Admit(t.Context(), harness.Acme, agent, "more", psych.Following(large.ID())); failure.KindOf(err) != failure.KindBudgetExceeded {
			t.Errorf("its follow-up returned %v, want BudgetExceeded", err)
		}
		memoryWait(t, memoryMust(runtime.Start(t.Context(), harness.Acme, agent, "hello"))(t), journal.StateCompleted)
		wantNothingCharged(t, runtime)
	})
}

// The requests exceed the tenant's share together, so some wait. Those that were sent must still get
// their responses.
func TestBudget_ModelResponsesDoNotWaitBehindRequests(t *testing.T) {
	t.Parallel()
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MemoryBytes: 64 << 20, Model: psych.UseModel(modelFunc(
		func(ctx context.Context, _ model.Request) (model.Response, error) {
			hog := membudget.From(ctx).Sibling("")
			defer hog.Close()
			check(t, hog.Charge(ctx, 1<<30))
			return harness.Say("done"), membudget.Charge(ctx, 200<<10)
		}))})
	memoryWait(t, memoryMust(runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), strings.Repeat("x", 300<<10)))(t), journal.StateCompleted)
}

func TestBudget_FullTenantCanStillCancel(t *testing.T) {
	t.Parallel()
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MemoryBytes: 4 << 20})
	id := memoryMust(runtime.Admit(t.Context(), harness.Acme, harness.Agent(t, nil), strings.Repeat("x", 600<<10)))(t)
	hog, release := bridge.Engine(runtime).MemoryBudget.Ensure(t.Context(), harness.Acme.Tenant)
	defer release()
	check(t, membudget.Charge(hog, 1<<30))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ctx, done := bridge.Engine(runtime).MemoryBudget.Ensure(ctx, harness.Acme.Tenant)
	defer done()
	check(t, runtime.Runs().Cancel(ctx, id, "ann"))
}

// A gateway request waits for the Run that it resumes. The log that the request loaded must therefore stop
// counting against the memory budget, or the Run could not get memory.
func TestBudget_ResumedRunDoesNotWaitForItsCaller(t *testing.T) {
	t.Parallel()
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MemoryBytes: 1 << 20, Model: psych.UseModel(harness.Play(harness.Say("done")))})
	id := memoryMust(runtime.Admit(t.Context(), harness.Acme, harness.Agent(t, nil), strings.Repeat("x", 900<<10)))(t)
	ctx, done := bridge.Engine(runtime).MemoryBudget.Ensure(t.Context(), harness.Acme.Tenant)
	defer done()
	memoryWait(t, memoryMust(runtime.Resume(ctx, id))(t), journal.StateCompleted)
}
