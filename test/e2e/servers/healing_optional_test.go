package servers_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// The first Run retries for five seconds, so it survives a shorter outage of the notification.
func TestInitialized_IsSentAgainForTheFirstRun(t *testing.T) {
	t.Parallel()
	for _, generation := range generations[1:] {
		harness.Virtual(t, func(t testing.TB) {
			server := mcptest.NewServer(t, generation.option, mcptest.Tools(harness.Tool("t", nil)))
			requireInitialized(server)
			failFor(server, "notifications/initialized", mcptest.Status(http.StatusServiceUnavailable, "", ""), 2*time.Second)
			if got := outcomesOfCalls(t, harness.ServerSpec(server), 1); got != "ok" {
				t.Errorf("%s: the outcome is %q", generation.name, got)
			}
		})
	}
}

func TestOptionalServer_IsBackAfterAnApproval(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		write := harness.Tool("write", nil)
		write.Annotations = ""
		crm := mcptest.NewServer(t, mcptest.Tools(write))
		docs := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		docs.On(mcptest.Any, mcptest.Hang())
		runtime := greeter(t, harness.NewStore(t))
		version := harness.Agent(t, nil, harness.ServerSpec(crm), spec.Server{Name: "docs", URL: docs.URL(), Optional: true})
		run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("crm__write {}", "docs__find {}"))
		check(t, err)
		waiting, _ := run.Wait(t.Context())
		if waiting.State != psych.StateSuspended {
			t.Fatalf("the Run is %s", waiting.State)
		}

		docs.On(mcptest.Any, mcptest.Delay(500*time.Millisecond).Then(mcptest.Ordinary()))
		time.Sleep(2 * time.Minute)
		check(t, runtime.Runs().Approve(t.Context(), run.ID(), waiting.Waits[0].CallID, "ann"))
		run, err = runtime.Resume(t.Context(), run.ID())
		check(t, err)
		if result, err := run.Wait(t.Context()); err != nil || result.Text != "ok\nok" {
			t.Errorf("the Run ended with %q, %v", result.Text, err)
		}
	})
}

// The connection does not report a wait for a login as a stall, so the Run itself must not wait again in each turn.
func TestOptionalServer_IgnoredLoginDelaysOnlyTheFirstTurn(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		crm := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		_, docs := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		runtime := harness.Start(t, psych.Options{
			Model: psych.UseModel(harness.ScriptFollower{}),
			MCP:   &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t), Thinking: make(chan struct{})}},
		})
		version := harness.Agent(t, nil, harness.ServerSpec(crm), spec.Server{Name: "docs", URL: docs.URL(), OAuth: harness.UserGrant, Optional: true})
		started := time.Now()
		run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps(`crm__find {"q":"1"}`, `crm__find {"q":"2"}`))
		check(t, err)
		if got := harness.Follow(t, run); len(got.Turns) != 3 || time.Since(started) > 4*time.Second {
			t.Errorf("%d turns took %s", len(got.Turns), time.Since(started))
		}
	})
}

func TestOnDemand_ConnectedServerGetsTenSeconds(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Legacy("2025-11-25"))
		runtime := harness.Start(t, psych.Options{
			Model: psych.UseModel(harness.ScriptFollower{}),
			MCP:   &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}},
		})
		version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), OAuth: harness.UserGrant, OnDemand: true})
		_, err := harness.Probe(t, runtime, server, harness.UserGrant)
		check(t, err)
		issuer.On(mcptest.Any, mcptest.Delay(1500*time.Millisecond))
		server.On(mcptest.Any, mcptest.Delay(1500*time.Millisecond))
		const night = 12 * time.Hour

		time.Sleep(night)
		if got, took := greet(t, runtime, harness.Acme, version); !got.Servers[0].Reachable || took < 5*time.Second {
			t.Errorf("after %s, the first message of the day has %+v", took, got.Servers)
		}

		// The gateway responds to tools/list within five seconds, so a client keeps the shorter wait.
		time.Sleep(night)
		started := time.Now()
		if _, err := bridge.Engine(runtime).Offer(t.Context(), harness.Acme, version, psych.Client{}, nil); err != nil || time.Since(started) > 3*time.Second {
			t.Errorf("a client's first list of the day took %s: %v", time.Since(started), err)
		}

		// A page lists the tools as it loads, so the connection has been opening for a while when the message arrives.
		time.Sleep(night)
		go func() { _, _ = runtime.Tools(t.Context(), harness.Acme, version) }()
		time.Sleep(4 * time.Second)
		if got, _ := greet(t, runtime, harness.Acme, version); !got.Servers[0].Reachable {
			t.Errorf("a message during the connection's start has %+v", got.Servers)
		}

		time.Sleep(night)
		server.On(mcptest.Any, mcptest.Hang())
		for i, want := range []time.Duration{10 * time.Second, 100 * time.Millisecond} {
			if _, took := greet(t, runtime, harness.Acme, version); took != want {
				t.Errorf("while the server hangs, message %d took %s", i, took)
			}
		}
	})
}

// wantOnlyWarning checks that a Run and the list of tools lack the Spec's first server, and name the cause.
func wantOnlyWarning(t testing.TB, runtime *psych.Runtime, version spec.Version, cause string) {
	t.Helper()
	got, _ := greet(t, runtime, harness.Acme, version)
	hasCause := func(w model.Warning) bool { return w.Code == "server_unavailable" && strings.Contains(w.Text, cause) }
	if got.Finished.State != journal.StateCompleted || !slices.ContainsFunc(got.WarningDetails, hasCause) {
		t.Errorf("the Run ended %s, %+v, with %+v", got.Finished.State, got.Finished.Error, got.WarningDetails)
	}
	tools, err := runtime.Tools(t.Context(), harness.Acme, version)
	if err != nil || !strings.Contains(tools.Servers[0].Reason, cause) {
		t.Errorf("Tools = %+v, %v", tools, err)
	}
}

func wantFailure(t testing.TB, runtime *psych.Runtime, version spec.Version, kind failure.Kind) {
	t.Helper()
	if got, _ := greet(t, runtime, harness.Acme, version); got.Finished.Error == nil || got.Finished.Error.Kind != kind {
		t.Errorf("the Run ended with %+v, want %s", got.Finished.Error, kind)
	}
}

func TestOnDemand_UnsendableSecretIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	for cause, entry := range map[string]spec.Server{
		"Authorization header starts or ends with a space": {Credential: "key"},
		"X-Key header starts or ends with a space":         {Headers: map[string]spec.HeaderValue{"X-Key": {Credential: "key"}}},
	} {
		harness.Virtual(t, func(t testing.TB) {
			server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
			runtime := harness.Start(t, psych.Options{
				Model: psych.UseModel(harness.ScriptFollower{}),
				MCP:   &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "a-pasted-key "}}},
			})
			entry.Name = "s"
			entry.URL = server.URL()
			wantFailure(t, runtime, harness.Agent(t, nil, entry), failure.KindSpecInvalid)
			entry.OnDemand = true
			wantOnlyWarning(t, runtime, harness.Agent(t, nil, entry), cause)
			if sent := server.Requests(mcptest.Any); len(sent) > 0 {
				t.Errorf("the server got %d requests", len(sent))
			}
		})
	}
}

// The policy permits the name localhost, but not the address of the test's server, to which it resolves.
func TestOptionalServer_ForbiddenAddressIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
	runtime, err := psych.New(psych.Options{
		Model:  psych.UseModel(harness.ScriptFollower{}),
		MCP:    &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "a-valid-key"}}},
		Egress: egress.Policy{AllowHTTP: true},
	})
	check(t, err)
	defer func() { check(t, runtime.Close(harness.Timeout(t, testenv.HangTimeout))) }()
	byName := strings.Replace(server.URL(), "127.0.0.1", "localhost", 1)
	agent := func(entry spec.Server) spec.Version {
		entry.Name = "s"
		return harness.Agent(t, nil, entry)
	}
	wantOnlyWarning(t, runtime, agent(spec.Server{URL: byName, Credential: "key", OnDemand: true}), "loopback")
	wantOnlyWarning(t, runtime, agent(spec.Server{URL: byName, Optional: true}), "loopback")
	wantFailure(t, runtime, agent(spec.Server{URL: byName}), failure.KindEgressDenied)
	// The Spec itself names the forbidden address, so the deployment's own settings are wrong.
	wantFailure(t, runtime, agent(spec.Server{URL: server.URL(), Optional: true}), failure.KindEgressDenied)
	wantOnlyWarning(t, runtime, agent(spec.Server{URL: server.URL(), Credential: "key", OnDemand: true}), "loopback")
	if sent := server.Requests(mcptest.Any); len(sent) > 0 {
		t.Errorf("the server got %d requests", len(sent))
	}
}
