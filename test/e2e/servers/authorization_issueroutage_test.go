package servers_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

var bothGrants = map[string]*spec.OAuth{"a user's grant": harness.UserGrant, "client credentials": harness.ClientGrant}

var issuerUnavailable = mcptest.Status(http.StatusServiceUnavailable, "", "")

// Each process takes over the grant for its attempts. That must not reset the other's.
func TestIssuerOutage_TwoProcessesBackOff(t *testing.T) {
	eachVirtual(t, bothGrants, func(t testing.TB, grant *spec.OAuth) {
		issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		redirect := &harness.Consent{Network: nettest.NetworkOf(t)}
		options := psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: memory.New()}, Model: harness.ByInput()}
		version := harness.OAuthAgent(t, server, grant)
		runtimes := []*psych.Runtime{harness.Start(t, options), harness.Start(t, options)}
		for _, runtime := range runtimes {
			checkCall(t, "before the outage", runtime, version, "crm__find")
		}

		issuer.On(mcptest.TokenEndpoint, mcptest.Delay(20*time.Millisecond).Then(issuerUnavailable))
		issuer.RevokeTokens()
		end := time.Now().Add(30 * time.Second)
		var users sync.WaitGroup
		for _, runtime := range runtimes {
			users.Go(func() {
				for ; time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
					callOnce(t, runtime, harness.Acme, version, "crm__find")
				}
			})
		}
		users.Wait()
		// A process makes about 32 requests, depending on the jitter. Without a backoff, it makes about 160.
		if requests := len(issuer.Requests(mcptest.TokenEndpoint)); requests > 150 {
			t.Errorf("the issuer got %d token requests", requests)
		}

		issuer.On(mcptest.TokenEndpoint, mcptest.Ordinary())
		time.Sleep(30 * time.Second)
		for _, runtime := range runtimes {
			checkCall(t, "after the outage", runtime, version, "crm__find")
		}
	})
}

// A durable Run that needs a token waits for the issuer: for two minutes before its first turn, and later until its deadline.
func TestIssuerOutage_LongOneFailsOnlyANewRun(t *testing.T) {
	eachVirtual(t, bothGrants, func(t testing.TB, grant *spec.OAuth) {
		issuer, server := harness.Protected(t, mcptest.Authority{Lifetime: time.Minute}, mcptest.Protection{})
		runtime := harness.Start(t, psych.Options{
			MCP:   &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}},
			Model: psych.UseModel(harness.ScriptFollower{}),
			Store: harness.NewStore(t),
		})
		go runtime.Serve(t.Context())
		entry := harness.ServerSpec(server)
		entry.OAuth = grant
		entry.Timeout = 2 * time.Minute
		version := harness.Agent(t, nil, entry)
		find := harness.Steps("crm__find {}")
		checkCall(t, "before the outage", runtime, version, find)

		issuer.On(mcptest.TokenEndpoint, issuerUnavailable)
		checkCall(t, "with a valid token", runtime, version, find)
		server.On(mcptest.CallOf("whoami"), mcptest.Do("outlast the token", func(*mcptest.Exchange) {
			time.Sleep(61 * time.Second)
		}).Then(mcptest.Answer(`{"content":[]}`)))
		_, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("crm__whoami {}", "crm__find {}"))
		check(t, err)
		time.Sleep(70 * time.Second)

		started := time.Now()
		run, err := runtime.Start(t.Context(), harness.Acme, version, find)
		check(t, err)
		_, err = run.Wait(t.Context())
		if waited := time.Since(started); err == nil || !strings.Contains(err.Error(), "503") || waited < 2*time.Minute || waited > 150*time.Second {
			t.Errorf("a new Run ended with %v after %s", err, waited)
		}
		entry.Optional = true
		state := runUntilItStops(t, runtime, harness.Agent(t, nil, entry), find)
		if state.Finished == nil || state.Finished.State != journal.StateCompleted {
			t.Errorf("with an optional server, a new Run has the end %+v", state.Finished)
		}

		issuer.On(mcptest.TokenEndpoint, mcptest.Ordinary())
		time.Sleep(time.Minute) // the grant's longest backoff, which the Run's own delay follows
		harness.WaitFor(t, func() bool { return len(server.Requests(mcptest.CallOf("find"))) == 3 })
	})
}

// The token has expired, and the issuer is down when a Run needs another.
func TestIssuerOutage_ShortOneLosesNoCall(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	for name, test := range map[string]struct {
		outage            time.Duration
		durable, optional bool
	}{
		"an in-memory Run":   {outage: 4 * time.Second},
		"an optional server": {outage: 4 * time.Second, optional: true},
		"a durable Run":      {outage: 30 * time.Second, durable: true},
	} {
		t.Run(name, func(t *testing.T) {
			eachVirtual(t, bothGrants, func(t testing.TB, grant *spec.OAuth) {
				var executions atomic.Int32
				counted := harness.Tool("count", func(mcptest.Call) mcptest.Result { return mcptest.Text(fmt.Sprint(executions.Add(1))) })
				issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Tools(counted))
				options := psych.Options{
					MCP:   &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}},
					Model: psych.UseModel(harness.ScriptFollower{}),
				}
				if test.durable {
					options.Store = harness.NewStore(t)
				}
				runtime := harness.Start(t, options)
				entry := harness.ServerSpec(server)
				entry.OAuth = grant
				entry.Optional = test.optional
				version := harness.Agent(t, nil, entry)
				count := harness.Steps("crm__count {}")
				checkCall(t, "before the outage", runtime, version, count)
				if test.durable {
					go runtime.Serve(t.Context())
					time.Sleep(20 * time.Minute) // the connection closes, so the Run needs a token before its first turn
				}

				issuer.On(mcptest.TokenEndpoint, issuerUnavailable)
				issuer.RevokeTokens()
				time.AfterFunc(test.outage, func() { issuer.On(mcptest.TokenEndpoint, mcptest.Ordinary()) })
				run, err := runtime.Start(t.Context(), harness.Acme, version, count)
				check(t, err)
				result, err := run.Wait(t.Context())
				if err != nil || len(result.Warnings) > 0 || executions.Load() != 2 {
					t.Errorf("the Run ended with %v and the warnings %q, after %d executions", err, result.Warnings, executions.Load())
				}
			})
		})
	}
}

// An optional server's tools are cached, so the turn has them, but no call can get a token.
func TestIssuerOutage_LostWriteOfOptionalServerHasWarning(t *testing.T) {
	eachVirtual(t, map[string]string{"a write": "save", "a read": "find"}, func(t testing.TB, tool string) {
		save := harness.Tool("save", nil)
		save.Annotations = `{"destructiveHint":false}`
		issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Tools(harness.Tool("find", nil), save))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: harness.NoApprovals})
		entry := harness.ServerSpec(server)
		entry.OAuth = harness.ClientGrant
		entry.Optional = true
		version := harness.Agent(t, nil, entry)
		call := harness.Steps("crm__" + tool + " {}")
		checkCall(t, "before the outage", runtime, version, call)

		issuer.On(mcptest.TokenEndpoint, issuerUnavailable)
		issuer.RevokeTokens()
		state := runUntilItStops(t, runtime, version, call)
		hasWarning := slices.ContainsFunc(state.WarningDetails, func(w model.Warning) bool {
			return w.Code == "server_unavailable" && strings.Contains(w.Text, "was not made")
		})
		if hasWarning != (tool == "save") {
			t.Errorf("the Run has the warnings %q", state.Warnings)
		}
	})
}
