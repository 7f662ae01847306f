package runs_test

import (
	"context"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// floodModel responds immediately, except that the input "flood" blocks until released is closed.
type floodModel struct{ released chan struct{} }

func (s floodModel) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if request.Messages[0].Text == "flood" {
		select {
		case <-s.released:
		case <-ctx.Done():
		}
	}
	return harness.Say("done"), nil
}

func TestServe_FloodingTenantDelaysNoOther(t *testing.T) {
	t.Parallel()
	durableOnEachStore(t, func(t *testing.T, open func() journal.Store) {
		flooding := floodModel{make(chan struct{})}
		store := open()
		runtime := newDurableRuntime(t, store, psych.UseModel(flooding), func(o *psych.Options) { o.MaxRuns, o.MaxRunsPerTenant = 5, 3 })
		version := harness.Agent(t, nil)
		var flood []string
		for range 30 {
			id, err := runtime.Admit(t.Context(), messages.Scope{Tenant: "flood"}, version, "flood")
			if err != nil {
				t.Fatal(err)
			}
			flood = append(flood, id)
		}
		startServing(t, runtime)
		for range 10 {
			id, err := runtime.Admit(t.Context(), harness.Acme, version, "go")
			if err != nil {
				t.Fatal(err)
			}
			harness.WaitFor(t, func() bool { return statusOf(t, runtime, id) == journal.Status(journal.StateCompleted) })
		}
		driven := 0
		for _, id := range flood {
			if len(recordsOf(t, store, id)) > 1 {
				driven++
			}
		}
		if driven != 3 {
			t.Errorf("%d Runs of the flooding tenant are executing", driven)
		}
		close(flooding.released)
		for _, id := range flood {
			harness.WaitFor(t, func() bool { return statusOf(t, runtime, id) == journal.Status(journal.StateCompleted) })
		}
	})
}

// Reloaded settings apply from the next call. An invalid reload changes nothing.
func TestReload_AppliesToRunInProgress(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	var runtime *psych.Runtime
	playing := harness.Play(harness.Ask(harness.Call("a", "crm__write", `{}`)), harness.Ask(harness.Call("b", "crm__write", `{}`)), harness.Ask(harness.Call("c", "crm__read", `{}`)), harness.Say("done"))
	playing.Before = func(turn int) {
		var err error
		switch turn {
		case 1:
			err = runtime.Reload(nil, approval.Rules{Always: []string{"crm__write"}, Selectors: []string{}}, harness.Loopback)
		case 2:
			if failed := runtime.Reload(nil, approval.Rules{Selectors: []string{"@all"}}, egress.Policy{}); failure.KindOf(failed) != failure.KindSpecInvalid {
				t.Errorf("Reload with an invalid selector: %v", failed)
			}
			err = runtime.Reload(nil, approval.Rules{Selectors: []string{}}, egress.Policy{AllowCIDRs: harness.Loopback.AllowCIDRs})
		}
		if err != nil {
			t.Error(err)
		}
	}
	runtime = newDurableRuntime(t, store, psych.UseModel(playing), func(o *psych.Options) { o.Approvals = approval.Rules{Selectors: []string{}} })
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(server.Server)), "go")
	if err != nil {
		t.Fatal(err)
	}
	if waits := waitsOf(t, run); len(waits) != 1 || waits[0].CallID != "b" || !strings.Contains(waits[0].Because, "crm__write") {
		t.Fatalf("Run waits for %+v", waits)
	}
	if err := runtime.Runs().Deny(t.Context(), run.ID(), "b", "ann", ""); err != nil {
		t.Fatal(err)
	}
	again, err := runtime.Resume(t.Context(), run.ID())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Wait(t.Context()); failure.KindOf(err) != failure.KindEgressDenied {
		t.Errorf("the server is closed now, and the Run ends with %v", err)
	}
}

func TestFollowing_InheritsHistory(t *testing.T) {
	t.Parallel()
	durableOnEachStore(t, func(t *testing.T, open func() journal.Store) {
		server := harness.NewLedger(t)
		large := strings.Repeat("line\n", 50_000) + "the end"
		playing := harness.Play(
			harness.Ask(harness.Call("a", "crm__read", `{}`), harness.Call("p", "lookup", `{}`)), harness.Say("first"),
			harness.Ask(harness.Call("a", "read_tool_output", `{"handle":"p","grep":"the end"}`)), harness.Say("second"))
		mayFinish := make(chan struct{})
		lookup := func(context.Context, messages.Scope, struct{}) (string, error) {
			<-mayFinish
			return large, nil
		}
		runtime := newDurableRuntime(t, open(), psych.UseModel(playing), func(o *psych.Options) {
			o.Tools = []psych.HostTool{psych.NewTool("lookup", "Look.", lookup).ReadOnly()}
		})
		version := harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"lookup"} }, harness.ServerSpec(server.Server))
		first, err := runtime.Start(t.Context(), harness.Acme, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := runtime.Start(t.Context(), harness.Acme, version, "x", psych.Following(first.ID())); failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("following an unfinished Run: %v", err)
		}
		close(mayFinish)
		if _, err := first.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, other := range []messages.Scope{{Tenant: "globex"}, {Tenant: harness.Acme.Tenant, Principal: "eve"}} {
			if _, err := runtime.Start(t.Context(), other, version, "x", psych.Following(first.ID())); err == nil || !strings.Contains(err.Error(), "there is no run") {
				t.Errorf("%s follows it: %v", other, err)
			}
		}
		second, err := runtime.Start(t.Context(), harness.Acme, version, "and then?", psych.Following(first.ID()))
		if err != nil {
			t.Fatal(err)
		}
		if result, err := second.Wait(t.Context()); err != nil || result.Text != "second" {
			t.Fatalf("%+v, %v", result, err)
		}
		for record := range second.Records() {
			if ended, ok := record.Entry.(journal.ToolCallFinished); ok && !strings.Contains(ended.Result, "the end") {
				t.Errorf("it reads %.200s of the first", ended.Result)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
		defer cancel()
		count := 0
		for record, err := range runtime.Follow(ctx, second.ID(), 2) {
			if count++; err != nil || record.Seq != int64(count)+2 {
				t.Errorf("%+v, %v", record, err)
			}
		}
		if count < 4 {
			t.Errorf("%d records follow", count)
		}
	})
}
