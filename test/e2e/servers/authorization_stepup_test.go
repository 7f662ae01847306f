package servers_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// requestedScopes returns the scope parameter of each authorization or token request, in order.
func requestedScopes(t testing.TB, as *mcptest.AuthorizationServer, redirect *harness.Consent, grant *spec.OAuth) (all []string) {
	t.Helper()
	if grant.Grant != spec.GrantAuthorizationCode {
		for _, form := range forms(as, "client_credentials") {
			all = append(all, form.Get("scope"))
		}
		return all
	}
	_, pages, _ := redirect.Told()
	for _, one := range pages {
		page, err := url.Parse(one)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page.Query().Get("scope"))
	}
	return all
}

// A call that needs more scopes requests them in addition to the granted ones, through a new authorization and
// not a refresh (RFC 6750 section 3.1). They are not requested again.
func TestStepUp_AddsToGrantedScopes(t *testing.T) {
	t.Parallel()
	for _, grant := range []*spec.OAuth{harness.ClientGrant, harness.UserGrant} {
		as, server := harness.Protected(t, mcptest.Authority{}, harness.ScopedServer())
		// Omit scopes_supported, which would cause all scopes to be requested up front.
		server.On("/.well-known/oauth-protected-resource/mcp", mcptest.JSON(fmt.Sprintf(
			`{"resource":%q,"authorization_servers":[%q]}`, server.URL(), as.Issuer())))
		redirect := &harness.Consent{}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
		version := harness.OAuthAgent(t, server, grant)
		for range 2 {
			checkCall(t, "write", runtime, version, "crm__find")
			checkCall(t, "admin", runtime, version, "crm__whoami")
			checkCall(t, "write again", runtime, version, "crm__find")
		}
		want := []string{"read", "read write", "admin read write"}
		if got := requestedScopes(t, as, redirect, grant); !slices.Equal(got, want) {
			t.Errorf("%q: the requested scopes were %q, want %q", grant.Grant, got, want)
		}
		if refreshed := forms(as, "refresh_token"); len(refreshed) > 0 {
			t.Errorf("%q: more scopes were requested by %d refreshes", grant.Grant, len(refreshed))
		}
		// A refresh keeps the scopes.
		as.RevokeTokens()
		checkCall(t, "refreshed", runtime, version, "crm__whoami")
		if got := requestedScopes(t, as, redirect, harness.UserGrant); grant == harness.UserGrant && len(got) != 3 {
			t.Errorf("a refresh lost scopes: %q", got)
		}
	}
}

// A scope that is never granted is requested once. Its call fails and other calls continue. It is not
// requested again after another consent or by another process.
func TestStepUp_RequestsDeniedScopeOnlyOnce(t *testing.T) {
	t.Parallel()
	for _, grant := range []*spec.OAuth{harness.ClientGrant, harness.UserGrant} {
		as, server := harness.Protected(t, mcptest.Authority{Grant: mcptest.Only("read")}, harness.ScopedServer(),
			mcptest.Tools(harness.Tool("find", nil), harness.Tool("whoami", nil), harness.Tool("list", nil)))
		redirect := &harness.Consent{}
		options := psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: memory.New()}, Model: harness.ByInput()}
		version := harness.OAuthAgent(t, server, grant)
		for process := range 2 {
			runtime := harness.Start(t, options)
			for n := range 3 {
				for name, scope := range map[string]string{"find": "write", "whoami": "admin"} {
					got, end := callOnce(t, runtime, harness.Acme, version, "crm__"+name)
					if kindOf(got, end) != failure.KindInsufficientScope || !strings.Contains(got.Result, scope) || end.State != journal.StateCompleted {
						t.Errorf("%q, process %d, call %d: %+v and %+v", grant.Grant, process, n+1, got, end)
					}
				}
				checkCall(t, "another call", runtime, version, "crm__list")
			}
		}
		asked := requestedScopes(t, as, redirect, grant)
		if slices.Sort(asked); !slices.Equal(asked, []string{"admin read", "read", "read write"}) {
			t.Errorf("%q: the requested scopes were %q", grant.Grant, asked)
		}
	}
}

// A 403 without insufficient_scope fails its call, but not the session or the grant.
func TestPlain403_FailsOnlyItsCall(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]mcptest.Behaviour{
		"no challenge":                   mcptest.Status(403, "", ""),
		"another error":                  mcptest.Forbidden(`Bearer error="access_denied"`),
		"insufficient_scope in the body": mcptest.Status(403, "text/plain", "insufficient_scope"),
		"a challenge of a cookie":        mcptest.Forbidden(`Cookie realm="x"`),
	} {
		for _, revision := range []mcptest.Option{mcptest.Modern(), mcptest.Legacy("2025-11-25")} {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, revision)
			server.On(mcptest.CallOf("find"), refusal)
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
			version := harness.OAuthAgent(t, server, harness.ClientGrant)
			for range 2 {
				got, end := callOnce(t, runtime, harness.Acme, version, "crm__find")
				if got.Outcome != journal.OutcomeError || end.State != journal.StateCompleted {
					t.Errorf("%s: the call ended %+v and its run %+v", name, got, end)
				}
				checkCall(t, name, runtime, version, "crm__whoami")
			}
			if sent := len(server.Requests(mcptest.CallOf("find"))); sent != 2 {
				t.Errorf("%s: two calls were sent %d times", name, sent)
			}
			if issued, opened := len(as.Requests(mcptest.TokenEndpoint)), len(server.Requests("initialize")); issued != 1 || opened > 2 {
				t.Errorf("%s: %d tokens were requested and %d sessions opened", name, issued, opened)
			}
			harness.WaitFor(t, func() bool {
				connections, err := runtime.Connections(t.Context(), "acme")
				return err == nil && len(connections) == 1 && connections[0].Restarts == 0 && connections[0].State == "ready"
			})
		}
	}
}

func TestStepUp_StopsIfServerKeepsDemandingNewScopes(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	n := 0
	server.On(mcptest.CallOf("find"), mcptest.Do("another scope", func(x *mcptest.Exchange) {
		n++
		x.Writer().Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer error="insufficient_scope", scope="s%d"`, n))
		x.Writer().WriteHeader(403)
	}))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
	got, end := callOnce(t, runtime, harness.Acme, harness.OAuthAgent(t, server, harness.ClientGrant), "crm__find")
	if kindOf(got, end) != failure.KindInsufficientScope {
		t.Errorf("the call ended %+v", got)
	}
	if sent, issued := len(server.Requests(mcptest.CallOf("find"))), len(as.Requests(mcptest.TokenEndpoint)); sent > 8 || issued > 8 {
		t.Errorf("the call was sent %d times and %d tokens requested", sent, issued)
	}
}

func TestStepUp_ConcurrentCallsShareOneConsent(t *testing.T) {
	t.Parallel()
	as := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("whoami", nil)), mcptest.Protected(as, mcptest.Protection{
		Scopes:   map[string][]string{mcptest.Any: {"read"}, mcptest.CallOf("whoami"): {"write"}},
		Metadata: func(document map[string]any) { delete(document, "scopes_supported") },
	}))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(parallelCallModel{}), MCP: &psych.MCP{Redirect: &harness.Consent{}}})
	version := harness.OAuthAgent(t, server, harness.UserGrant)
	for range 2 {
		got := harness.RunAgent(t, runtime, version)
		for id, outcome := range got.Finished {
			if outcome.Outcome != journal.OutcomeOK {
				t.Errorf("the call %s ended %+v", id, outcome)
			}
		}
		if len(got.Finished) != 4 {
			t.Errorf("%d calls, and the run ended %+v", len(got.Finished), got.End)
		}
	}
	requests := as.Requests(mcptest.AuthorizeEndpoint)
	if len(requests) != 2 {
		t.Fatalf("%d consents", len(requests))
	}
	for i, want := range []string{"read", "read write"} {
		if got := requests[i].Form().Get("scope"); got != want {
			t.Errorf("consent %d is for %q and not for %q", i, got, want)
		}
	}
}
