package runs_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestByClient_ConcurrentCallsRespectTenantLimit(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("wait", func(mcptest.Call) mcptest.Result { <-release; return mcptest.Text("") })))
	runtime := newDurableRuntime(t, harness.NewStore(t), nil, func(o *psych.Options) { o.MaxRunsPerTenant = 3 })
	version := harness.Agent(t, nil, harness.ServerSpec(server))
	var begun atomic.Int32
	var calling sync.WaitGroup
	for range 50 {
		calling.Go(func() {
			_, err := runtime.Start(t.Context(), harness.Acme, version, "x", psych.ByClient("inspector", psych.Client{Tool: "crm__wait"}))
			if err == nil {
				begun.Add(1)
			} else if failure.KindOf(err) != failure.KindBusy {
				t.Error(err)
			}
		})
	}
	calling.Wait()
	close(release)
	if begun.Load() != 3 {
		t.Errorf("%d calls started", begun.Load())
	}
}

// unavailableStore fails every append while down is set.
type unavailableStore struct {
	journal.Store
	down atomic.Bool
}

func (a *unavailableStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if a.down.Load() {
		return errors.New("the store is away")
	}
	return a.Store.Append(ctx, runID, expected, records)
}

func TestByClient_KeepsResultThroughStoreOutage(t *testing.T) {
	t.Parallel()
	store := &unavailableStore{Store: harness.NewStore(t)}
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("read", func(mcptest.Call) mcptest.Result { store.down.Store(true); return mcptest.Text("read") })))
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play()), nil)
	startServing(t, runtime)
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(server)), "x", psych.ByClient("inspector", psych.Client{Tool: "crm__read"}))
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the store check fails", func() bool { return runtime.Checks(t.Context())[1].Why != "" })
	store.down.Store(false)
	harness.Eventually(t, "the run ends", func() bool { return statusOf(t, runtime, run.ID()) == "completed" })
	if call := outcomesOf(t, store, run.ID())["call"]; call.Outcome != journal.OutcomeOK {
		t.Errorf("its call ended %+v", call)
	}
}
