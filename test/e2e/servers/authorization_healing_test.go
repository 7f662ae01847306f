package servers_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// grantLifetime is the lifetime of a [grantSite]'s tokens.
const grantLifetime = 10 * time.Minute

// grantSite is a server with OAuth, its issuer, and a runtime that can be restarted on the same token store.
type grantSite struct {
	testing.TB
	as       *mcptest.AuthorizationServer
	server   *mcptest.Server
	redirect *harness.Consent
	store    *harness.FlakyTokenStore
	grant    *spec.OAuth
	runtime  *psych.Runtime
}

func newGrantSite(t testing.TB, grant *spec.OAuth, authority mcptest.Authority, protection mcptest.Protection) *grantSite {
	s := &grantSite{TB: t, grant: grant}
	if authority.Lifetime == 0 {
		authority.Lifetime = grantLifetime
	}
	s.as, s.server = harness.Protected(t, authority, protection, mcptest.WithoutListChanged())
	s.redirect = &harness.Consent{Network: nettest.NetworkOf(t)}
	s.store = &harness.FlakyTokenStore{Store: memory.New()}
	s.start()
	return s
}

// start starts another runtime, which makes all further calls.
func (s *grantSite) start() {
	s.runtime = harness.Start(s.TB, psych.Options{MCP: &psych.MCP{Redirect: s.redirect, TokenStore: s.store}, Model: harness.ByInput()})
}

func (s *grantSite) restart() {
	check(s.TB, s.runtime.Close(s.Context()))
	s.start()
}

// call makes one call, and returns the kind of its failure, or "".
func (s *grantSite) call(tool string) failure.Kind {
	s.Helper()
	got, end := callOnce(s.TB, s.runtime, harness.Acme, harness.OAuthAgent(s.TB, s.server, s.grant), "crm__"+tool)
	if got.Outcome != journal.OutcomeOK && kindOf(got, end) == "" {
		s.Fatalf("the call ended %+v, and its Run %+v", got, end)
	}
	return kindOf(got, end)
}

func (s *grantSite) want(label, tool string, want failure.Kind) {
	s.Helper()
	if got := s.call(tool); got != want {
		s.Errorf("%s: the call failed with %q, want %q", label, got, want)
	}
}

// keepCalling makes a call every second for a while, whatever its result.
func (s *grantSite) keepCalling(duration time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second) {
		s.call("find")
	}
}

// ignorePrompts makes the user decline every further login.
func (s *grantSite) ignorePrompts() {
	s.as.Change(func(a *mcptest.Authority) { a.Callback = mcptest.Deny("access_denied", "") })
}

func (s *grantSite) wantPrompts(want int) {
	s.Helper()
	if asked, _, _ := s.redirect.Told(); len(asked) != want {
		s.Errorf("the user was prompted %d times, want %d", len(asked), want)
	}
}

// eachVirtual runs a test for each case, in virtual time.
func eachVirtual[C any](t *testing.T, cases map[string]C, test func(testing.TB, C)) {
	t.Parallel()
	for name, one := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) { test(t, one) })
		})
	}
}

var badGateway = mcptest.Status(http.StatusBadGateway, "", "")

// Refreshes get 502 until the token has expired, and the grant then gets another owner.
func TestFailedRefresh_IsRepeatedByNextOwnerAfterExpiry(t *testing.T) {
	type change struct {
		dpop  bool
		owner func(*grantSite)
	}
	eachVirtual(t, map[string]change{
		"a restart":       {owner: (*grantSite).restart},
		"a restart, DPoP": {owner: (*grantSite).restart, dpop: true},
		"an idle close":   {owner: func(*grantSite) { time.Sleep(time.Hour) }},
		"another node":    {owner: (*grantSite).start},
		"a restart during an outage of the store": {owner: func(s *grantSite) {
			s.store.Away.Store(true)
			time.AfterFunc(3*time.Second, func() { s.store.Away.Store(false) })
			s.restart()
		}},
	}, func(t testing.TB, test change) {
		grant := &spec.OAuth{Grant: spec.GrantAuthorizationCode, DPoP: test.dpop}
		s := newGrantSite(t, grant, mcptest.Authority{DPoP: test.dpop, DPoPNonce: "nonce"}, mcptest.Protection{})
		s.want("at first", "find", "")
		s.as.On("refresh_token", badGateway)
		time.Sleep(grantLifetime)
		s.want("during the fault", "find", failure.KindMcpServerUnreachable)
		s.as.On("refresh_token")
		test.owner(s)
		s.want("after the fault", "find", "")
		s.wantPrompts(1)
	})
}

// The issuer has rotated the token behind the 502, and revokes the grant if it comes again. The access token must stay
// usable until it expires, and one login must then be enough.
func TestFailedRefresh_IsNotRepeatedByNextOwnerBeforeExpiry(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newGrantSite(t, harness.UserGrant, mcptest.Authority{}, mcptest.Protection{})
		s.want("at first", "find", "")
		expiry := time.Now().Add(grantLifetime)
		s.as.On("refresh_token", mcptest.Execute().Then(badGateway).Once(), badGateway)
		for len(forms(s.as, "refresh_token")) == 0 {
			time.Sleep(time.Second)
		}
		s.restart()
		s.as.On("refresh_token")
		for time.Until(expiry) > 10*time.Second {
			s.want("before the expiry", "find", "")
			time.Sleep(5 * time.Second)
		}
		if s.as.Reused() != 0 {
			t.Error("the refresh token was sent again while the access token was valid")
		}
		time.Sleep(time.Minute)
		s.want("after the expiry", "find", "")
		if s.as.Reused() != 1 {
			t.Errorf("the refresh token was reused %d times, want 1", s.as.Reused())
		}
		s.wantPrompts(2)
	})
}

// The issuer gives no lifetime, so the server's 401 is the expiry.
func TestFailedRefresh_IsRepeatedAfter401IfLifetimeIsUnknown(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newGrantSite(t, harness.UserGrant, mcptest.Authority{Lifetime: -1}, mcptest.Protection{})
		s.want("at first", "find", "")
		s.as.On("refresh_token", badGateway)
		s.as.RevokeTokens()
		s.want("during the fault", "find", failure.KindMcpServerUnreachable)
		s.as.On("refresh_token")
		s.restart()
		s.want("after the fault", "find", "")
		s.wantPrompts(1)
	})
}

func TestRejectedRefresh_IsTriedAgainWithBackoff(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	eachVirtual(t, map[string]mcptest.Behaviour{
		"a gateway's 403": mcptest.Status(http.StatusForbidden, "application/json", `{"message":"Forbidden"}`),
		"a wrong secret":  mcptest.Status(http.StatusUnauthorized, "application/json", `{"error":"invalid_client"}`),
	}, func(t testing.TB, fault mcptest.Behaviour) {
		client := mcptest.Client{ID: "psych", RedirectURIs: []string{"http://127.0.0.1/callback"}}
		grant := &spec.OAuth{Grant: spec.GrantAuthorizationCode, PreregisteredClientID: client.ID}
		s := newGrantSite(t, grant, mcptest.Authority{Clients: []mcptest.Client{client}}, mcptest.Protection{})
		grant.Issuer = s.as.Issuer()
		s.want("at first", "find", "")
		s.ignorePrompts()
		s.as.On("refresh_token", fault)
		s.as.RevokeTokens()
		s.want("during the fault", "find", failure.KindAuthorizationRequired)
		s.keepCalling(5 * time.Minute)
		if sent := len(forms(s.as, "refresh_token")); sent > 12 {
			t.Errorf("the refresh was tried %d times in five minutes", sent)
		}
		s.as.On("refresh_token")
		s.keepCalling(time.Minute)
		s.want("after the fault", "find", "")
	})
}

func omitMetadata(_ int, params map[string]string) { delete(params, "resource_metadata") }

func TestMissingMetadata_DeletesNoGrant(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newGrantSite(t, harness.UserGrant, mcptest.Authority{}, mcptest.Protection{Challenge: omitMetadata})
		s.want("at first", "find", "")
		for _, name := range []string{"oauth-protected-resource", "oauth-protected-resource/mcp", "oauth-authorization-server", "openid-configuration"} {
			s.server.On("/.well-known/"+name, mcptest.Status(http.StatusNotFound, "", ""))
		}
		s.as.RevokeTokens()
		s.want("without metadata", "find", "")
		s.wantPrompts(1)
	})
}

// writeScope makes the tool find need a step-up.
func writeScope() mcptest.Protection {
	return mcptest.Protection{Scopes: map[string][]string{mcptest.Any: {"read"}, mcptest.CallOf("find"): {"write"}}}
}

var invalidScope = mcptest.Status(http.StatusBadRequest, "application/json", `{"error":"invalid_scope"}`)

func TestStepUp_IsRepeatedAfterAMinute(t *testing.T) {
	type fault struct {
		grant *spec.OAuth
		start func(*grantSite)
	}
	unavailable := func(s *grantSite) {
		s.as.On(mcptest.TokenEndpoint, mcptest.Status(http.StatusServiceUnavailable, "", ""))
	}
	rejected := func(s *grantSite) { s.as.On(mcptest.TokenEndpoint, invalidScope) }
	withheld := func(s *grantSite) { s.as.Change(func(a *mcptest.Authority) { a.Grant = mcptest.Only("read") }) }
	eachVirtual(t, map[string]fault{
		"a client, 503":           {harness.ClientGrant, unavailable},
		"a client, invalid_scope": {harness.ClientGrant, rejected},
		"a client, withheld":      {harness.ClientGrant, withheld},
		"a user, 503":             {harness.UserGrant, unavailable},
		"a user, invalid_scope":   {harness.UserGrant, rejected},
		"a user, no consent":      {harness.UserGrant, (*grantSite).ignorePrompts},
	}, func(t testing.TB, test fault) {
		s := newGrantSite(t, test.grant, mcptest.Authority{Lifetime: time.Hour}, writeScope())
		s.want("at first", "whoami", "")
		test.start(s)
		if s.call("find") == "" {
			t.Fatal("the step-up succeeded")
		}
		s.as.On(mcptest.TokenEndpoint)
		s.as.Change(func(a *mcptest.Authority) { *a = mcptest.Authority{} })
		s.want("within the minute", "find", failure.KindInsufficientScope)
		time.Sleep(time.Minute)
		s.want("after a minute", "find", "")
	})
}

// Tokens that last less than a minute must not keep the stored scopes from expiring.
func TestStepUp_IsRepeatedDespiteFrequentRefreshes(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		protection := writeScope()
		protection.Scopes[mcptest.CallOf("whoami")] = []string{"admin"}
		s := newGrantSite(t, harness.ClientGrant, mcptest.Authority{Lifetime: 20 * time.Second, Grant: mcptest.Only("read")}, protection)
		s.want("withheld", "find", failure.KindInsufficientScope)
		s.want("withheld too", "whoami", failure.KindInsufficientScope) // refreshes now request admin, and not write
		s.as.Change(func(a *mcptest.Authority) { a.Grant = nil })
		s.keepCalling(time.Minute)
		s.want("after a minute", "find", "")
	})
}

func TestStepUp_WithheldScopeWaitsForExplicitLogin(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newGrantSite(t, harness.UserGrant, mcptest.Authority{Grant: mcptest.Only("read")}, writeScope())
		s.want("withheld", "find", failure.KindInsufficientScope)
		s.as.Change(func(a *mcptest.Authority) { a.Grant = nil })
		time.Sleep(2 * grantLifetime)
		s.want("after a refresh", "whoami", "")
		time.Sleep(2 * time.Minute)
		s.want("later", "find", failure.KindInsufficientScope)
		s.wantPrompts(2)
		for range 2 {
			_, err := s.runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{Name: "crm", URL: s.server.URL(), OAuth: s.grant, LogIn: true})
			check(t, err)
			s.want("after the login", "find", "")
			s.wantPrompts(3)
		}
	})
}

func TestClientGrant_FollowsMovedTokenEndpoint(t *testing.T) {
	type move struct {
		// old is the status of the old endpoint, or 0 if it closes the connection.
		old        int
		protection mcptest.Protection
		dpop       bool
	}
	const notFound = http.StatusNotFound
	eachVirtual(t, map[string]move{
		"404":                                 {old: notFound},
		"404, DPoP":                           {old: notFound, dpop: true},
		"502":                                 {old: http.StatusBadGateway},
		"no response":                         {},
		"a redirect":                          {old: http.StatusPermanentRedirect},
		"only the challenge names the issuer": {old: notFound, protection: mcptest.Protection{Challenge: omitMetadata}},
	}, func(t testing.TB, test move) {
		var query string
		authority := mcptest.Authority{DPoP: test.dpop}
		authority.Metadata = func(document map[string]any) {
			document["token_endpoint"] = document["token_endpoint"].(string) + query
		}
		s := newGrantSite(t, &spec.OAuth{DPoP: test.dpop}, authority, test.protection)
		s.want("at first", "find", "")
		if test.protection.Challenge != nil {
			for _, path := range []string{"", "/mcp"} {
				s.server.On("/.well-known/oauth-protected-resource"+path, mcptest.Status(notFound, "", ""))
			}
		}
		s.as.Change(func(*mcptest.Authority) { query = "?v=2" })
		s.as.On(mcptest.TokenEndpoint, mcptest.Do("the old endpoint", func(x *mcptest.Exchange) {
			if strings.HasSuffix(x.Request.Path, "?v=2") {
				return
			}
			if test.old == 0 {
				panic(http.ErrAbortHandler)
			}
			x.Writer().WriteHeader(test.old)
		}))
		time.Sleep(grantLifetime)
		s.want("after the move", "find", "")
	})
}

// withdraw makes the issuer reject each request for a scope.
func (s *grantSite) withdraw(scope string) {
	s.as.On(mcptest.TokenEndpoint, mcptest.Do("a withdrawn scope", func(x *mcptest.Exchange) {
		if slices.Contains(strings.Fields(x.Request.Form().Get("scope")), scope) {
			x.Writer().WriteHeader(http.StatusBadRequest)
			_, _ = x.Writer().Write([]byte(`{"error":"invalid_scope"}`))
		}
	}))
}

// Only the tool that needs the scope fails, and it works again once the scope is back.
func TestClientGrant_SurvivesWithdrawnScope(t *testing.T) {
	type withdrawal struct{ restart, advertised bool }
	eachVirtual(t, map[string]withdrawal{
		"from everybody":  {},
		"from the client": {advertised: true},
		"and a restart":   {advertised: true, restart: true},
	}, func(t testing.TB, test withdrawal) {
		protection := writeScope()
		if !test.advertised {
			protection.Metadata = func(document map[string]any) { document["scopes_supported"] = []string{"read", "admin"} }
		}
		s := newGrantSite(t, harness.ClientGrant, mcptest.Authority{}, protection)
		s.want("at first", "find", "")
		s.withdraw("write")
		time.Sleep(grantLifetime)
		if test.restart {
			s.restart()
		}
		s.want("another tool", "whoami", "")
		s.want("the scope's tool", "find", failure.KindInsufficientScope)
		s.as.On(mcptest.TokenEndpoint)
		time.Sleep(time.Minute)
		s.want("with the scope again", "find", "")
		if requested := requestedScopes(t, s.as, nil, s.grant); strings.Contains(strings.Join(requested, " "), "admin") {
			t.Errorf("a scope was requested that no call needs: %q", requested)
		}
	})
}

// A server may silently offer less to a token with fewer scopes, so the next refresh requests all of them again.
func TestClientGrant_RequestsRejectedScopesAtNextRefresh(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newGrantSite(t, harness.ClientGrant, mcptest.Authority{}, mcptest.Protection{
			Metadata: func(document map[string]any) { document["scopes_supported"] = []string{"read", "write"} },
		})
		s.want("at first", "find", "")
		s.as.On(mcptest.TokenEndpoint, invalidScope.Once())
		for range 2 {
			s.as.RevokeTokens()
			s.want("after a refresh", "find", "")
		}
		want := []string{"read write", "read write", "", "read write"}
		if got := requestedScopes(t, s.as, nil, s.grant); !slices.Equal(got, want) {
			t.Errorf("the requested scopes were %q, want %q", got, want)
		}
	})
}

func TestRefresh_ObeysRetryAfter(t *testing.T) {
	type pause struct {
		grant  *spec.OAuth
		header string
		want   time.Duration
		// fails means that the pause is too long for a call to wait.
		fails bool
	}
	eachVirtual(t, map[string]pause{
		"five seconds": {harness.UserGrant, "5", 5 * time.Second, false},
		"a minute":     {harness.ClientGrant, "60", time.Minute, true},
		"an hour":      {harness.UserGrant, "3600", time.Minute, true},
	}, func(t testing.TB, test pause) {
		s := newGrantSite(t, test.grant, mcptest.Authority{}, mcptest.Protection{})
		s.want("at first", "find", "")
		s.as.Forget()
		s.as.On(mcptest.TokenEndpoint, mcptest.TooMany(test.header).Once())
		s.as.RevokeTokens()
		if got := s.call("find"); (got != "") != test.fails {
			t.Errorf("the first call ended with %q", got)
		}
		s.keepCalling(70 * time.Second)
		s.want("after the pause", "find", "")
		sent := s.as.Requests(mcptest.TokenEndpoint)
		if len(sent) != 2 {
			t.Fatalf("%d token requests, want 2", len(sent))
		}
		if waited := sent[1].At.Sub(sent[0].At); waited < test.want || waited > test.want+5*time.Second {
			t.Errorf("the second request came after %s, want %s", waited, test.want)
		}
	})
}

func TestLogin_SaysThatServerMayNeedKey(t *testing.T) {
	t.Parallel()
	const hint = "may need an API key"
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}})
	for _, elsewhere := range []int{http.StatusNotFound, http.StatusUnauthorized, http.StatusForbidden} {
		server := mcptest.NewServer(t)
		server.On(mcptest.Any, mcptest.Status(elsewhere, "application/json", `{"error":"missing key"}`))
		server.On("/mcp", mcptest.Unauthorized("Bearer"))
		_, err := harness.Probe(t, runtime, server, harness.UserGrant)
		if err == nil || !strings.Contains(err.Error(), hint) || strings.Contains(err.Error(), "regist") {
			t.Errorf("%d at the other paths: %v", elsewhere, err)
		}
	}
	// This server has metadata, which names the default endpoints.
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Within: true})
	server.On(mcptest.RegisterEndpoint, mcptest.Status(http.StatusNotFound, "", ""))
	_, err := harness.Probe(t, runtime, server, harness.UserGrant)
	if err == nil || strings.Contains(err.Error(), hint) || !strings.Contains(err.Error(), "registration endpoint") {
		t.Errorf("a server with metadata: %v", err)
	}
}

func TestLogin_CancelGetsPlainMessage(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{Callback: mcptest.Deny("access_denied", "")}, mcptest.Protection{})
	_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}}), server, harness.UserGrant)
	if failure.KindOf(err) != failure.KindAuthorizationRequired || err.Error() != "the login was cancelled or declined" {
		t.Errorf("got %v", err)
	}
}
