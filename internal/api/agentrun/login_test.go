package agentrun

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/engine/scheduler"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestFinishLogin_WakesEveryPageOfRunningRuns(t *testing.T) {
	const url = "https://wiki.example/mcp"
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "wiki", URL: url}}})
	testfail.On(t, err)
	engine := engineWith(t)
	started := journal.RunStarted{Scope: ann, Version: version.Hash(), Definition: version.Canonical(), Owner: "node"}
	var ids []string
	for i := range journal.DefaultLimit + 1 {
		id := fmt.Sprint("run_", i)
		ids = append(ids, id)
		testfail.On(t, engine.Store.Append(t.Context(), id, 0, runstore.Numbered(id, 0, time.Now(), started)))
	}

	service := Service{Engine: engine, Caller: access.Caller{Scope: ann}}
	_, err = service.FinishLogin(t.Context(), Login{ServerURL: url})
	testfail.On(t, err)
	for _, id := range ids {
		if added, err := engine.Store.Read(t.Context(), id, 1); len(added) != 1 {
			t.Fatalf("%s got %d wake-ups, want 1: %v", id, len(added), err)
		}
	}
}

// listingStore calls beforeList before each listing of Runs.
type listingStore struct {
	journal.Store

	beforeList func(journal.Query)
}

func (s listingStore) Runs(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	s.beforeList(query)
	return s.Store.Runs(ctx, query)
}

// A sub-agent waits for a login, and no process is executing its parent when the user logs in. The parent then records its
// sub-agent's wait, between the login's listing of the running Runs and that of the suspended ones.
func TestFinishLogin_WakesAParentThatSuspendsMeanwhile(t *testing.T) {
	const url = "https://wiki.example/mcp"
	helper := spec.Spec{Name: "helper", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "wiki", URL: url}}}
	version, err := spec.New(spec.Spec{Name: "lead", Model: helper.Model, Agents: []spec.Agent{{Name: "helper", Description: "d", Spec: &helper}}})
	testfail.On(t, err)
	helperVersion, _ := version.Agent("helper")
	engine := engineWith(t)
	store := engine.Store
	record := func(id string, after int64, entries ...journal.Entry) {
		testfail.On(t, store.Append(t.Context(), id, after, runstore.Numbered(id, after, time.Now(), entries...)))
	}
	const parent = "run_1"
	child := runstore.ChildID(parent, 1)
	wait := journal.Suspended{Reason: journal.ReasonAuthorization, Server: "wiki", ExpiresAt: time.Now().Add(time.Hour)}
	record(parent, 0,
		journal.RunStarted{Scope: ann, Version: version.Hash(), Definition: version.Canonical()},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "helper"}}},
		journal.ToolCallStarted{CallID: "c", Name: "helper", Child: child})
	record(child, 0,
		journal.RunStarted{Scope: ann, Version: helperVersion.Hash(), Definition: helperVersion.Canonical()},
		wait)

	wait.CallID = "c"
	wait.Origin = journal.Origin{RunID: child, Agent: "helper", Seq: 2}
	suspendParent := sync.OnceFunc(func() { record(parent, 4, wait) })
	engine.Store = listingStore{store, func(query journal.Query) {
		if query.Status == journal.StatusSuspended {
			suspendParent()
		}
	}}
	system := actor.NewActorSystem()
	defer system.Shutdown()
	engine.Scheduler = scheduler.New(scheduler.Deps{Root: system.Root, Store: store, Logger: zap.NewNop()})
	engine.Scheduler.Close(t.Context()) // so that no Run continues

	service := Service{Engine: engine, Caller: access.Caller{Scope: ann}}
	resumed, err := service.FinishLogin(t.Context(), Login{ServerURL: url})
	testfail.On(t, err)
	if want := []string{child, parent}; !slices.Equal(resumed, want) {
		t.Errorf("the login has resumed %v, want %v", resumed, want)
	}
}
