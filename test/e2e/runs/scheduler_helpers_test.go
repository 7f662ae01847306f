package runs_test

import (
	"context"
	"testing"
	"time"

	"go.uber.org/goleak"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestMain(m *testing.M) {
	// Proto.Actor's log throttle has a timer that outlives a cluster node.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction(testenv.GossipThrottle))
}

var acme = messages.Scope{Tenant: "acme"}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type modelFunc func(request model.Request, onText func(string)) (model.Response, error)

func (f modelFunc) Generate(_ context.Context, request model.Request, onText func(string)) (model.Response, error) {
	return f(request, onText)
}

func done(_ model.Request, onText func(string)) (model.Response, error) {
	onText("done")
	return model.Response{Text: "done", Usage: model.Usage{Output: new(int64(7))}}, nil
}

func newSchedulerRuntime(t testing.TB, port modelFunc, options psych.Options) *psych.Runtime {
	t.Helper()
	options.Model, options.Approvals = psych.UseModel(port), harness.NoApprovals
	return harness.Start(t, options)
}

func agent(t testing.TB, servers ...spec.Server) spec.Version {
	t.Helper()
	return harness.Agent(t, nil, servers...)
}

func wantState(t testing.TB, run *psych.Run, want journal.RunState) psych.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	result, err := run.Wait(ctx)
	if result.State != want {
		t.Fatalf("state = %q (%v), want %q", result.State, err, want)
	}
	return result
}

func entries[E journal.Entry](run *psych.Run) (found []E) {
	for record := range run.Records() {
		if entry, ok := record.Entry.(E); ok {
			found = append(found, entry)
		}
	}
	return found
}
