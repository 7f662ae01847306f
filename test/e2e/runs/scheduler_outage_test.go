package runs_test

import (
	"context"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func writesOnce(request model.Request, onText func(string)) (model.Response, error) {
	if len(request.Messages) > 1 {
		return done(request, onText)
	}
	return model.Response{ToolCalls: []model.ToolCall{{ID: "a", Name: "crm__write", Arguments: "{}"}}}, nil
}

func newServer(t testing.TB, write func(), options ...mcptest.Option) spec.Server {
	server := mcptest.NewServer(t, append(options, mcptest.Tools(mcptest.Tool{
		Name: "write", InputSchema: `{"type":"object"}`,
		Call: func(context.Context, mcptest.Call) mcptest.Result { write(); return mcptest.Text("written") },
	}))...)
	return spec.Server{Name: "crm", URL: server.URL()}
}

func wantWritten(t testing.TB, run *psych.Run) {
	t.Helper()
	wantState(t, run, journal.StateCompleted)
	if calls := entries[journal.ToolCallFinished](run); len(calls) != 1 || calls[0].Outcome != journal.OutcomeOK {
		t.Errorf("calls = %+v, want one that succeeded", calls)
	}
}

type anySecret struct{}

func (anySecret) Resolve(context.Context, messages.Scope, string) (secret.Credential, error) {
	return secret.Credential{Value: secret.NewText("token"), Identity: "1"}, nil
}

func TestOutage_DelaysRun(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]journal.Dependency{
		"outage model Generate #2 4s":     journal.DependencyModel,
		"outage network tools/call #1 4s": journal.DependencyMCPServer,
		"outage secrets Resolve #1 4s":    journal.DependencySecrets,
		"outage secrets Resolve #2 4s":    journal.DependencySecrets,
		"outage tokens Load #1 4s":        journal.DependencyTokenStore,
		"outage journal Append #4 4s":     "", // an outage of the journal cannot be recorded
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				var writes atomic.Int32
				server := newServer(t, func() { writes.Add(1) })
				server.Credential = "key"
				if want == journal.DependencyTokenStore {
					authority := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
					server = newServer(t, func() { writes.Add(1) }, mcptest.Protected(authority, mcptest.Protection{}))
					server.OAuth = &spec.OAuth{}
				}
				plan := faults.New(t, faults.Replay("seed 1\n"+line))
				runtime := newSchedulerRuntime(t, writesOnce, psych.Options{Store: harness.NewStore(t), Faults: plan, MCP: &psych.MCP{Secrets: anySecret{}}})
				run, err := runtime.Start(t.Context(), acme, agent(t, server), "go")
				check(t, err)
				wantWritten(t, run)
				var waitedFor journal.Dependency
				if waits := entries[journal.RetryScheduled](run); len(waits) > 0 {
					waitedFor = waits[0].Dependency
				}
				if waitedFor != want || writes.Load() != 1 || len(plan.Hits()) != 1 {
					t.Errorf("waits %+v, %d writes, hits %v", entries[journal.RetryScheduled](run), writes.Load(), plan.Hits())
				}
			})
		})
	}
}

func TestPostgres_OutageDoesNotLoseReceivedToolResult(t *testing.T) {
	t.Parallel()
	const lease = 4 * time.Second
	database := postgrestest.Start(t)
	url := database.Database()
	var runtime *psych.Runtime
	for range 2 {
		store, err := postgres.Open(t.Context(), url)
		check(t, err)
		t.Cleanup(func() { store.Close() })
		runtime = newSchedulerRuntime(t, writesOnce, psych.Options{Store: store, Lease: lease, MCP: &psych.MCP{}})
		go runtime.Serve(t.Context())
	}
	storeError := func() string { return runtime.ChecksWithoutModel(t.Context())[1].Why }
	called, respond := make(chan struct{}), make(chan struct{})
	version := agent(t, newServer(t, func() { called <- struct{}{}; <-respond }))
	startCall := func() *psych.Run {
		run, err := runtime.Start(t.Context(), acme, version, "go")
		check(t, err)
		<-called
		return run
	}

	run := startCall()
	locked, unlock := make(chan struct{}), make(chan struct{})
	var holder sync.WaitGroup
	holder.Go(func() { database.Hold(path.Base(url), "LOCK TABLE psych_journal.records", locked, unlock) })
	<-locked
	respond <- struct{}{}
	harness.WaitUntil(t, "the store check fails", func() bool { return strings.Contains(storeError(), "stalled") })
	close(unlock)
	holder.Wait()
	wantWritten(t, run)
	harness.WaitUntil(t, "the store check passes", func() bool { return storeError() == "" })

	run = startCall()
	database.Crash()
	respond <- struct{}{}
	time.Sleep(lease) // both leases expire
	database.Resume()
	wantWritten(t, run)
}
