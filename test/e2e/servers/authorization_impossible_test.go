package servers_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

const clientSetting = "set preregistered_client_id and issuer"

var withoutRegistration = mcptest.Authority{Metadata: func(document map[string]any) { delete(document, "registration_endpoint") }}

// startWithWebLogins starts a runtime whose durable Runs wait for a login in a web application.
func startWithWebLogins(t testing.TB, tokens tokenstore.Store) *psych.Runtime {
	redirect := &browser.Redirect{Store: tokens, Back: "https://app.example.com/callback"}
	return harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: tokens}, Model: harness.ByInput(), Store: harness.NewStore(t)})
}

// runUntilItStops starts a Run, and returns its state when it has finished or is suspended.
func runUntilItStops(t testing.TB, runtime *psych.Runtime, version spec.Version, input string) *journal.State {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, input)
	check(t, err)
	state := &journal.State{}
	for record := range run.Records() {
		check(t, state.Apply(record))
	}
	return state
}

// Later Runs find the connection backing off, and then ready to retry.
var pausesBetweenRuns = []time.Duration{0, 0, 10 * time.Second}

func TestImpossibleLogin_OptionalServerIsSkipped(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, withoutRegistration, mcptest.Protection{})
		entry := harness.ServerSpec(server)
		entry.OAuth = harness.UserGrant
		entry.Optional = true
		runtime := startWithWebLogins(t, memory.New())
		namesSetting := func(w model.Warning) bool {
			return w.Code == "server_unavailable" && strings.Contains(w.Text, clientSetting)
		}
		for _, pause := range pausesBetweenRuns {
			time.Sleep(pause)
			state := runUntilItStops(t, runtime, harness.Agent(t, nil, entry), "crm__find")
			if state.Finished == nil || state.Finished.State != journal.StateCompleted || !slices.ContainsFunc(state.WarningDetails, namesSetting) {
				t.Errorf("after %s, a Run has the end %+v, the wait %+v and the warnings %+v", pause, state.Finished, state.Wait, state.WarningDetails)
			}
		}
	})
}

func TestImpossibleLogin_RequiredServerFailsTheRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		issuer, server := harness.Protected(t, withoutRegistration, mcptest.Protection{})
		runtime := startWithWebLogins(t, memory.New())
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		for _, pause := range pausesBetweenRuns {
			time.Sleep(pause)
			state := runUntilItStops(t, runtime, version, "crm__find")
			if state.Finished == nil || state.Finished.Error == nil || !strings.Contains(state.Finished.Error.Message, clientSetting) {
				t.Fatalf("after %s, a Run has the end %+v and the wait %+v", pause, state.Finished, state.Wait)
			}
		}
		issuer.Change(func(authority *mcptest.Authority) { authority.Metadata = nil })
		time.Sleep(time.Minute)
		if state := runUntilItStops(t, runtime, version, "crm__find"); state.Wait == nil {
			t.Errorf("once the issuer registers clients, a Run does not wait for the login: %+v", state.Finished)
		}
	})
}

// With configured endpoints, discovery succeeds although the issuer is down, and finds no registration endpoint.
func TestIssuerOutage_DoesNotMakeALoginImpossible(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		issuer.On(mcptest.Any, issuerUnavailable)
		tokens := memory.New()
		mcp := &psych.MCP{
			Redirect:   &browser.Redirect{Store: tokens, Back: "https://app.example.com/callback"},
			TokenStore: tokens,
			AuthorizationOverrides: map[string]psych.AuthorizationOverride{server.URL(): {
				AuthorizationEndpoint: issuer.Origin() + mcptest.AuthorizeEndpoint,
				TokenEndpoint:         issuer.Origin() + mcptest.TokenEndpoint,
			}},
		}
		runtime := harness.Start(t, psych.Options{MCP: mcp, Model: harness.ByInput(), Store: harness.NewStore(t)})
		if state := runUntilItStops(t, runtime, harness.OAuthAgent(t, server, harness.UserGrant), "crm__find"); state.Wait == nil {
			t.Errorf("the Run has the end %+v", state.Finished)
		}
	})
}

// The user has logged in, but the issuer no longer registers clients.
func TestImpossibleLogin_StepUpNamesItsScope(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		protection := mcptest.Protection{
			Scopes:   map[string][]string{mcptest.Any: {"read"}, mcptest.CallOf("whoami"): {"admin"}},
			Metadata: func(document map[string]any) { delete(document, "scopes_supported") },
		}
		issuer, server := harness.Protected(t, mcptest.Authority{}, protection)
		tokens := memory.New()
		check(t, logIn(t, server, tokens))
		issuer.Change(func(authority *mcptest.Authority) { *authority = withoutRegistration })
		runtime := startWithWebLogins(t, tokens)
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		for range 2 {
			got, end := callOnce(t, runtime, harness.Acme, version, "crm__whoami")
			if kindOf(got, end) != failure.KindInsufficientScope || !strings.Contains(got.Result, "admin") || strings.Contains(got.Result, clientSetting) {
				t.Errorf("the call ended %+v, and its Run %+v", got, end)
			}
			checkCall(t, "another call", runtime, version, "crm__find")
		}
	})
}

// Only a login tries to register a client, so a Run cannot know that the issuer will reject that.
func TestForbiddenRegistration_RunWaitsForTheLogin(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		issuer.On(mcptest.RegisterEndpoint, mcptest.Status(http.StatusForbidden, "", ""))
		state := runUntilItStops(t, startWithWebLogins(t, memory.New()), harness.OAuthAgent(t, server, harness.UserGrant), "crm__find")
		if state.Wait == nil {
			t.Errorf("the Run has the end %+v", state.Finished)
		}
		checkFailure(t, "the login", logIn(t, server, memory.New()), failure.KindAuthorizationRequired, "403")
	})
}

// logIn probes a server in a runtime of its own, whose user consents to every login.
func logIn(t testing.TB, server *mcptest.Server, tokens tokenstore.Store) error {
	redirect := &harness.Consent{Network: nettest.NetworkOf(t)}
	_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: tokens}}), server, harness.UserGrant)
	return err
}

func TestWrongAudience_IsNamed(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Audience: func(string) bool { return false }})
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		tokens := memory.New()
		runtime := startWithWebLogins(t, tokens)
		if state := runUntilItStops(t, runtime, version, "crm__find"); state.Wait == nil || strings.Contains(state.Wait.Because, "audience") {
			t.Errorf("before the first login, a Run has the wait %+v", state.Wait)
		}

		checkFailure(t, "a login on a terminal", logIn(t, server, tokens), failure.KindMcpServerUnreachable, "audience")
		report, err := harness.Probe(t, runtime, server, harness.UserGrant)
		checkFailure(t, "a probe", err, failure.KindAuthorizationRequired, "audience")
		if report.Grant == nil || !strings.Contains(report.Grant.Why, "audience") {
			t.Errorf("the grant is %+v", report.Grant)
		}
		if state := runUntilItStops(t, runtime, version, "crm__find"); state.Wait == nil || !strings.Contains(state.Wait.Because, "audience") {
			t.Errorf("after the login, a Run has the wait %+v", state.Wait)
		}

		_, err = harness.Probe(t, runtime, server, harness.ClientGrant)
		checkFailure(t, "without a user", err, failure.KindMcpServerUnreachable, "audience")
	})
}
