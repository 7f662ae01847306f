package servers_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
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

// A Run that needs a token treats the issuer's outage like one of the server: it fails before its first turn, and later waits.
func TestIssuerOutage_FailsOnlyANewRun(t *testing.T) {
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

		state := runUntilItStops(t, runtime, version, find)
		if state.Finished == nil || state.Finished.State != journal.StateFailed || !strings.Contains(state.Finished.Error.Message, "503") {
			t.Errorf("a new Run has the end %+v", state.Finished)
		}
		entry.Optional = true
		state = runUntilItStops(t, runtime, harness.Agent(t, nil, entry), find)
		if state.Finished == nil || state.Finished.State != journal.StateCompleted {
			t.Errorf("with an optional server, a new Run has the end %+v", state.Finished)
		}

		issuer.On(mcptest.TokenEndpoint, mcptest.Ordinary())
		harness.WaitFor(t, func() bool { return len(server.Requests(mcptest.CallOf("find"))) == 3 })
	})
}
