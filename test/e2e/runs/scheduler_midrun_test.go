package runs_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// startPaused starts a Run that has listed its tools, and makes its call after proceed.
func startPaused(t testing.TB, options psych.Options, server spec.Server) (runtime *psych.Runtime, run *psych.Run, proceed func()) {
	t.Helper()
	var paused atomic.Bool
	gate, proceed := context.WithCancel(t.Context())
	runtime = newSchedulerRuntime(t, func(request model.Request, onText func(string)) (model.Response, error) {
		if !paused.Swap(true) {
			<-gate.Done()
		}
		return writesOnce(request, onText)
	}, options)
	run, err := runtime.Start(t.Context(), acme, agent(t, server), "go")
	check(t, err)
	harness.WaitUntil(t, "the model is called", paused.Load)
	return runtime, run, proceed
}

// awaitSecondWait returns once both the call and the next tool listing have been postponed.
func awaitSecondWait(t testing.TB, run *psych.Run) {
	t.Helper()
	for record := range run.Records() {
		if wait, ok := record.Entry.(journal.RetryScheduled); ok && wait.Attempt == 2 {
			return
		}
	}
	_, err := run.Wait(t.Context())
	t.Fatalf("the run did not wait: %v; calls %+v", err, entries[journal.ToolCallFinished](run))
}

func TestOutage_OfServerOrAuthorizationServerDuringRun(t *testing.T) {
	t.Parallel()
	for name, behaviour := range map[string]mcptest.Behaviour{
		"502":   mcptest.Status(http.StatusBadGateway, "text/html", "<h1>Bad Gateway</h1>"),
		"503":   mcptest.Status(http.StatusServiceUnavailable, "application/json", `{"error":"temporarily_unavailable"}`),
		"429":   mcptest.TooMany("1"),
		"reset": mcptest.Reset(),
	} {
		for _, peer := range []string{"server", "authority"} {
			t.Run(peer+" "+name, func(t *testing.T) {
				t.Parallel()
				harness.Virtual(t, func(t testing.TB) {
					authority := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
					server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "write"}), mcptest.Protected(authority, mcptest.Protection{}))
					runtime, run, proceed := startPaused(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}},
						spec.Server{Name: "crm", URL: server.URL(), OAuth: &spec.OAuth{}})
					script := authority.On
					if peer == "server" {
						script = server.On
						_, err := runtime.Reconnect(t.Context(), acme, server.URL())
						check(t, err)
					}
					script(mcptest.Any, behaviour)
					authority.RevokeTokens()
					proceed()
					awaitSecondWait(t, run)
					script(mcptest.Any)
					wantWritten(t, run)
				})
			})
		}
	}
}

func TestOutage_FullPoolDelaysRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime, run, proceed := startPaused(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{MaxConnections: 1}}, newServer(t, func() {}))
		_, err := runtime.Disconnect(t.Context(), acme, "")
		check(t, err)
		var occupied atomic.Bool
		gate, release := context.WithCancel(t.Context())
		defer release()
		_, err = runtime.Start(t.Context(), acme, agent(t, newServer(t, func() { occupied.Store(true); <-gate.Done() })), "go")
		check(t, err)
		harness.WaitUntil(t, "another run occupies the pool", occupied.Load)
		proceed()
		awaitSecondWait(t, run)
		release()
		wantWritten(t, run)
	})
}

type slowSecrets struct{ slow atomic.Bool }

func (s *slowSecrets) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	if s.slow.Load() {
		return secret.Credential{}, context.DeadlineExceeded
	}
	return anySecret{}.Resolve(ctx, scope, name)
}

func TestOutage_ResolverTimeoutDelaysRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		secrets, server := &slowSecrets{}, newServer(t, func() {})
		server.Credential = "key"
		_, run, proceed := startPaused(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{Secrets: secrets}}, server)
		secrets.slow.Store(true)
		proceed()
		awaitSecondWait(t, run)
		secrets.slow.Store(false)
		wantWritten(t, run)
	})
}

// corruptible is a store whose records are unusable while corrupt is set.
type corruptible struct {
	journal.Store
	corrupt atomic.Bool
}

func (s *corruptible) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	if s.corrupt.Load() {
		return nil, &journal.Contradiction{RunID: id}
	}
	return s.Store.Read(ctx, id, after)
}

func (s *corruptible) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if s.corrupt.Load() {
		return &journal.Contradiction{RunID: id}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestUnreadableRun_ContinuesAfterRepair(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := &corruptible{Store: harness.NewStore(t)}
		runtime, run, proceed := startPaused(t, psych.Options{Store: store, MCP: &psych.MCP{}}, newServer(t, func() {}))
		store.corrupt.Store(true)
		proceed()
		if _, err := run.Wait(t.Context()); err == nil {
			t.Fatal("Wait did not report the corruption")
		}
		awaitRelease(t, runtime)
		store.corrupt.Store(false)
		harness.WaitUntil(t, "the owner completes the run", func() bool {
			completed, err := store.Runs(t.Context(), journal.Query{Status: journal.Status(journal.StateCompleted), Limit: 1})
			return err == nil && len(completed) == 1
		})
	})
}

// The restart races with the listing, so the scenario is repeated.
func TestConnectionRestart_DuringListingDoesNotFailRun(t *testing.T) {
	t.Parallel()
	for range 5 {
		harness.Virtual(t, func(t testing.TB) {
			server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "write"}))
			server.On("tools/list", mcptest.Ordinary().Once(), mcptest.Delay(time.Second).Once())
			server.On("tools/call", mcptest.Delay(10*time.Second))
			runtime := newSchedulerRuntime(t, writesOnce, psych.Options{
				Store: harness.NewStore(t), MCP: &psych.MCP{CatalogueTTL: time.Second},
				Faults: faults.New(t, faults.Replay("seed 1\npanic-after connection GetCatalogue #2")),
			})
			run, err := runtime.Start(t.Context(), acme, agent(t, spec.Server{Name: "crm", URL: server.URL()}), "go")
			check(t, err)
			wantState(t, run, journal.StateCompleted)
		})
	}
}
