package servers_test

import (
	"context"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// delegating is a model whose root starts a task and a child, and whose child asks the user.
type delegating struct{}

func (delegating) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	switch last := request.Messages[len(request.Messages)-1]; {
	case last.Role == model.RoleTool:
		return harness.Say("done"), nil
	case last.Text == "ask":
		return harness.Ask(harness.Call("q", "ask_user", `{"question":"Why?"}`)), nil
	default:
		return harness.Ask(harness.Call("t", "s__build", `{}`), harness.Call("d", "helper", `{"task":"ask"}`)), nil
	}
}

func TestTask_ContinuesWhileASubAgentWaits(t *testing.T) {
	t.Parallel()
	server, definition := newExtensionServer(t, working)
	with := taskOptions(harness.NewStore(t))
	with.Model = psych.UseModel(delegating{})
	runtime, ctx := harness.Start(t, with), harness.Timeout(t, 2*time.Minute)
	var serving sync.WaitGroup
	serving.Go(func() { runtime.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	run, err := runtime.Start(ctx, harness.Acme, harness.Agent(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Model: spec.Model{Model: "m"}, AskUser: true}}}
	}, definition), "go")
	check(t, err)
	suspended, err := run.Wait(ctx)
	if err != nil || len(suspended.Waits) != 1 || suspended.Waits[0].Origin.Agent != "helper" {
		t.Fatalf("the root is %+v (%v)", suspended, err)
	}

	server.mu.Lock()
	server.polls = []string{completed}
	server.mu.Unlock()
	for event, err := range runtime.Watch(ctx, run.ID(), suspended.Seq, journal.DetailOutline) {
		if check(t, err); event.Type == journal.TypeToolCallFinished {
			break
		}
	}
	check(t, runtime.Runs().Decline(ctx, run.ID(), "d", "ann"))
	if result, err := runtime.Wait(ctx, run.ID()); result.State != journal.StateCompleted {
		t.Errorf("the root is %+v (%v)", result, err)
	}
}
