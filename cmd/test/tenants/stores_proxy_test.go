package tenants_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/hostedproxy"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	journalpg "github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// heldScriptFollower follows a script, but responds only after release is closed.
type heldScriptFollower struct {
	harness.ScriptFollower

	requests atomic.Int32
	release  chan struct{}
}

func (m *heldScriptFollower) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	m.requests.Add(1)
	select {
	case <-m.release:
		return m.ScriptFollower.Generate(ctx, request, onText)
	case <-ctx.Done():
		return model.Response{}, ctx.Err()
	}
}

// The models of several Runs respond while the database's proxy reports an outage with the code XX000.
func TestHostedProxy_RunsWaitAndRequestsGet503(t *testing.T) {
	t.Parallel()
	const runCount = 5
	server := postgrestest.Start(t)
	for name, severity := range map[string]string{"Neon": "ERROR", "Supabase": "FATAL"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			proxy := hostedproxy.Start(t, server.Database())
			ledger := harness.NewLedger(t)
			version := harness.Agent(t, nil, harness.ServerSpec(ledger.Server))
			specName := version.Spec().Name
			held := &heldScriptFollower{release: make(chan struct{})}
			runtime := harness.Start(t, psych.Options{
				Model:     psych.UseModel(held),
				Store:     open(t, journalpg.Open, proxy.URL),
				MCP:       &psych.MCP{},
				Approvals: harness.NoApprovals,
			})
			api := httpapi.New(httpapi.Options{
				Runtime:   runtime,
				Specs:     func() map[string]spec.Version { return map[string]spec.Version{specName: version} },
				AdmitOnly: true,
				Access:    access.Known{"ann": {Scope: harness.Acme}},
			})
			var runs []*psych.Run
			for range runCount {
				run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("crm__write {}"))
				check(t, err)
				runs = append(runs, run)
			}
			harness.WaitUntil(t, "every model request", func() bool { return held.requests.Load() >= runCount })

			proxy.Fail(severity, "the proxy is down")
			close(held.release)
			for _, route := range []string{"GET /v1/runs", "POST /v1/runs", "GET /v1/runs/{run}", "GET /readyz"} {
				if status, body := requestRoute(t, api, route, specName, runs[0].ID()); status != http.StatusServiceUnavailable {
					t.Errorf("%s: %d %s", route, status, body)
				}
			}
			proxy.Recover()

			for _, run := range runs {
				got := harness.Follow(t, run)
				if call := got.Finished[got.Answers[0].ToolCalls[0].CallID]; call.Outcome != journal.OutcomeOK {
					t.Errorf("the write has ended with %+v", call)
				}
				_, err := run.Wait(t.Context())
				check(t, err)
			}
			if writes := ledger.Writes.Load(); writes != runCount {
				t.Errorf("%d Runs executed %d writes", runCount, writes)
			}
		})
	}
}
