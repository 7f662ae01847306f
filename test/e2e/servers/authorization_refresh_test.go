package servers_test

import (
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// The authorization, the code exchange and every refresh send the metadata's resource verbatim (RFC 8707
// section 2.2), even after a restart.
func TestRefresh_RepeatsOriginalResource(t *testing.T) {
	t.Parallel()
	const own = "/.well-known/oauth-protected-resource/mcp"
	for resource, where := range map[string]mcptest.Behaviour{"$URL": mcptest.Ordinary(), "$ORIGIN": mcptest.Status(404, "", ""), "$ORIGIN/": mcptest.Status(404, "", "")} {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Resource: resource, Challenge: func(_ int, params map[string]string) {
			delete(params, "resource_metadata")
		}})
		server.On(own, where)
		redirect, store := &harness.Consent{}, memory.New()
		options := psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store}, Model: harness.ByInput()}
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		runtime := harness.Start(t, options)
		checkCall(t, resource+", at first", runtime, version, "crm__find")
		as.RevokeTokens()
		checkCall(t, resource+", refreshed", runtime, version, "crm__find")
		restarted := harness.Start(t, options)
		as.RevokeTokens()
		checkCall(t, resource+", restarted", restarted, version, "crm__find")
		want := strings.NewReplacer("$URL", server.URL(), "$ORIGIN", server.Origin()).Replace(resource)
		asked, pages, _ := redirect.Told()
		if len(asked) != 1 {
			t.Fatalf("%s: %d consents were requested", resource, len(asked))
		}
		page, err := url.Parse(pages[0])
		sent := [][]string{page.Query()["resource"]}
		for _, form := range append(forms(as, "authorization_code"), forms(as, "refresh_token")...) {
			sent = append(sent, form["resource"])
		}
		if err != nil || len(sent) != 4 {
			t.Errorf("%s: the resources were %v (%v)", resource, sent, err)
		}
		for _, one := range sent {
			if !slices.Equal(one, []string{want}) {
				t.Errorf("%s: the resources were %v, want %s", resource, sent, want)
			}
		}
	}
}

func TestRefresh_IsSharedByConcurrentCalls(t *testing.T) {
	t.Parallel()
	const many = "crm__find crm__find crm__find crm__find crm__find"
	for name, test := range map[string]struct {
		grant    *spec.OAuth
		kind     string
		renewal  string
		revision mcptest.Option
		open     []string
	}{
		"a client":                              {grant: harness.ClientGrant, kind: "client_credentials", renewal: "client_credentials", revision: mcptest.Modern()},
		"a user":                                {grant: harness.UserGrant, kind: "authorization_code", renewal: "refresh_token", revision: mcptest.Modern()},
		"a user, an old server":                 {grant: harness.UserGrant, kind: "authorization_code", renewal: "refresh_token", revision: mcptest.Legacy("2025-11-25")},
		"a user, and only calls need the token": {grant: harness.UserGrant, kind: "authorization_code", renewal: "refresh_token", revision: mcptest.Modern(), open: []string{"server/discover", "tools/list"}},
		"a user, and calls and the stream need it": {
			grant: harness.UserGrant, kind: "authorization_code", renewal: "refresh_token", revision: mcptest.Legacy("2025-06-18"),
			open: []string{"initialize", "notifications/initialized", "tools/list"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Open: test.open}, test.revision)
			redirect := &harness.Consent{}
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
			version := harness.OAuthAgent(t, server, test.grant)
			allCome := func(label string) {
				t.Helper()
				var running sync.WaitGroup
				for range 2 {
					run, err := runtime.Start(t.Context(), harness.Acme, version, many)
					if err != nil {
						t.Fatal(err)
					}
					running.Go(func() {
						got := harness.Follow(t, run)
						for id, one := range got.Finished {
							if one.Outcome != journal.OutcomeOK {
								t.Errorf("%s: call %s ended %s, %q", label, id, one.Outcome, one.Result)
							}
						}
						if len(got.Finished) != 5 {
							t.Errorf("%s: %d calls have an outcome, and the run ended %+v", label, len(got.Finished), got.End.Error)
						}
					})
				}
				running.Wait()
			}
			allCome("at first")
			if first := forms(as, test.kind); len(first) != 1 {
				t.Errorf("%d first tokens were requested", len(first))
			}
			as.RevokeTokens()
			as.Forget()
			allCome("after a revocation")
			if renewed := as.Requests(mcptest.TokenEndpoint); len(renewed) != 1 || len(forms(as, test.renewal)) != 1 {
				t.Errorf("%d tokens were requested", len(renewed))
			}
			if asked, _, _ := redirect.Told(); len(asked) != boolToInt(test.kind == "authorization_code") {
				t.Errorf("%d consents were requested", len(asked))
			}
		})
	}
}

// Two processes share a grant through one store. The second uses the token that the first has stored, and
// waits if the first's refresh is still in flight.
func TestRefresh_IsReusedByAnotherProcess(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		redirect, store := &harness.Consent{Network: nettest.NetworkOf(t)}, memory.New()
		options := psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store}, Model: harness.ByInput()}
		first, second, version := harness.Start(t, options), harness.Start(t, options), harness.OAuthAgent(t, server, harness.UserGrant)
		checkCall(t, "the first, at first", first, version, "crm__find")
		checkCall(t, "the second, at first", second, version, "crm__find")
		as.RevokeTokens()
		checkCall(t, "the first, after a revocation", first, version, "crm__find")
		checkCall(t, "the second, after it", second, version, "crm__find")
		if got := forms(as, "refresh_token"); len(got) != 1 {
			t.Fatalf("%d refreshes were requested", len(got))
		}
		// Now both refresh concurrently, and the response to the second is delayed.
		release := make(chan struct{})
		as.On("refresh_token", mcptest.Until(release).Once())
		as.RevokeTokens()
		late, err := second.Start(t.Context(), harness.Acme, version, "crm__find")
		if err != nil {
			t.Fatal(err)
		}
		as.WaitFor("refresh_token", 2)
		refusals := len(server.Requests("tools/call"))
		waits, err := first.Start(t.Context(), harness.Acme, version, "crm__find")
		if err != nil {
			t.Fatal(err)
		}
		server.WaitFor("tools/call", refusals+1)
		close(release)
		for _, one := range harness.Follow(t, waits).Finished {
			if one.Outcome != journal.OutcomeOK {
				t.Errorf("the first, during concurrent refreshes: %+v", one)
			}
		}
		for _, one := range harness.Follow(t, late).Finished {
			if one.Outcome != journal.OutcomeOK {
				t.Errorf("the second, during concurrent refreshes: %+v", one)
			}
		}
		if asked, _, _ := redirect.Told(); len(asked) != 1 || len(forms(as, "refresh_token")) != 2 || as.Reused() != 0 {
			t.Errorf("%d consents and %d refreshes were requested, and %d refresh tokens came twice", len(asked), len(forms(as, "refresh_token")), as.Reused())
		}
	})
}

// A revoked token is refreshed once, without the user. A transient failure of the authorization server keeps
// the grant. A revoked grant requires a new consent.
func TestRefresh_NeedsConsentOnlyIfGrantIsRevoked(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		redirect, store := &harness.Consent{Network: nettest.NetworkOf(t)}, memory.New()
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store}, Model: harness.ByInput()})
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		consents := func(label string, want int) {
			t.Helper()
			if asked, _, _ := redirect.Told(); len(asked) != want {
				t.Errorf("%s: %d consents were requested, want %d", label, len(asked), want)
			}
		}
		checkCall(t, "at first", runtime, version, "crm__find")
		as.RevokeTokens()
		checkCall(t, "revoked", runtime, version, "crm__find")
		consents("revoked", 1)
		if got := forms(as, "refresh_token"); len(got) != 1 {
			t.Errorf("%d refreshes were requested", len(got))
		}
		for _, busy := range []mcptest.Behaviour{mcptest.Status(503, "text/html", "<p>busy"), mcptest.Status(429, "", ""), mcptest.Status(200, "text/html", "<html>sign in"), mcptest.Reset()} {
			as.On(mcptest.TokenEndpoint, busy.Times(2))
			as.RevokeTokens()
			checkCall(t, busy.String(), runtime, version, "crm__find")
			consents(busy.String(), 1)
		}
		as.On(mcptest.TokenEndpoint, mcptest.Status(503, "text/html", "<p>busy"))
		as.RevokeTokens()
		shortDeadline := harness.ServerSpec(server)
		shortDeadline.OAuth = harness.UserGrant
		if got, end := callOnce(t, runtime, harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = time.Second }, shortDeadline), "crm__find"); got.Outcome == journal.OutcomeOK || kindOf(got, end) == failure.KindAuthorizationRequired {
			t.Errorf("a call that meets a transient failure ended %+v, and its run %+v", got, end.Error)
		}
		as.On(mcptest.TokenEndpoint)
		harness.WaitFor(t, func() bool {
			got, _ := callOnce(t, runtime, harness.Acme, version, "crm__find")
			return got.Outcome == journal.OutcomeOK
		})
		consents("it has recovered", 1)
		as.RevokeGrants()
		as.RevokeTokens()
		checkCall(t, "the grant is revoked", runtime, version, "crm__find")
		consents("the grant is revoked", 2)
		// Without a Redirect, both the call and the grant's status report that authorization is required.
		alone := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: store}, Model: harness.ByInput()})
		checkCall(t, "alone, with the grant that was stored", alone, version, "crm__find")
		as.RevokeGrants()
		as.RevokeTokens()
		got, end := callOnce(t, alone, harness.Acme, version, "crm__find")
		if kind := kindOf(got, end); kind != failure.KindAuthorizationRequired {
			t.Errorf("alone, the grant is revoked: %s, %+v, %+v", kind, got, end)
		}
		harness.WaitFor(t, func() bool {
			shown := grantOf(t, alone, "acme")
			return shown.State == "needs-authorization" && shown.Why != ""
		})
	})
}

// kindOf returns the failure kind of a call or its Run, or "" if neither failed.
func kindOf(call journal.ToolCallFinished, end journal.RunFinished) failure.Kind {
	switch {
	case call.Error != nil:
		return call.Error.Kind
	case end.Error != nil:
		return end.Error.Kind
	default:
		return ""
	}
}

func TestRefresh_StopsIfServerRejectsEveryToken(t *testing.T) {
	t.Parallel()
	for _, grant := range []*spec.OAuth{harness.ClientGrant, harness.UserGrant} {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		server.On(mcptest.CallOf("find"), mcptest.Header("WWW-Authenticate", `Bearer error="invalid_token"`).Then(mcptest.Status(401, "", "")))
		redirect := &harness.Consent{}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
		got, end := callOnce(t, runtime, harness.Acme, harness.OAuthAgent(t, server, grant), "crm__find")
		if got.Outcome == journal.OutcomeOK || got.Error == nil && end.Error == nil {
			t.Errorf("%s: the call ended %+v", grant.Grant, got)
		}
		asked, _, _ := redirect.Told()
		issued, sent := len(as.Requests(mcptest.TokenEndpoint)), len(server.Requests(mcptest.CallOf("find")))
		t.Logf("%q: %d consents, %d tokens and %d calls: %+v", grant.Grant, len(asked), issued, sent, got)
		if len(asked) > 5 || issued > 12 || sent > 12 {
			t.Errorf("%q: %d consents, %d tokens and %d calls", grant.Grant, len(asked), issued, sent)
		}
	}
}

// A hanging token endpoint blocks only the calls that need it, each until its own deadline.
func TestRefresh_SlowEndpointBlocksOnlyDependentCalls(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for _, grant := range []*spec.OAuth{harness.ClientGrant, harness.UserGrant} {
			renewal := "refresh_token"
			if grant == harness.ClientGrant {
				renewal = "client_credentials"
			}
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}}, Model: harness.ByInput()})
			version := harness.OAuthAgent(t, server, grant)
			own := harness.ServerSpec(server)
			own.OAuth = grant
			shortDeadline := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = 300 * time.Millisecond }, own)
			globex := messages.Scope{Tenant: "globex", Principal: "gus"}
			checkCall(t, renewal, runtime, version, "crm__find")
			stale := server.Tokens()
			if got, _ := callOnce(t, runtime, globex, version, "crm__find"); got.Outcome != journal.OutcomeOK {
				t.Fatalf("globex: %+v", got)
			}
			release, before := make(chan struct{}), len(forms(as, renewal))
			as.On(renewal, mcptest.Until(release))
			as.RevokeTokens(stale...)
			waiting, err := runtime.Start(t.Context(), harness.Acme, version, "crm__find")
			if err != nil {
				t.Fatal(err)
			}
			as.WaitFor(renewal, before+1)
			// This call must time out before the endpoint responds, or the test hangs.
			if got, end := callOnce(t, runtime, harness.Acme, shortDeadline, "crm__find"); got.Outcome == journal.OutcomeOK || kindOf(got, end) == failure.KindAuthorizationRequired {
				t.Errorf("%s: the call with a short deadline ended %+v and its run %+v", renewal, got, end.Error)
			}
			if got, _ := callOnce(t, runtime, globex, version, "crm__find"); got.Outcome != journal.OutcomeOK {
				t.Errorf("%s: the neighbour's call ended %+v", renewal, got)
			}
			harness.WaitFor(t, func() bool { return grantOf(t, runtime, "acme").State == "refreshing" })
			close(release)
			for _, one := range harness.Follow(t, waiting).Finished {
				if one.Outcome != journal.OutcomeOK {
					t.Errorf("%s: the waiting call ended %+v", renewal, one)
				}
			}
			if got := len(forms(as, renewal)); got != before+1 {
				t.Errorf("%s: %d tokens were requested", renewal, got-before)
			}
		}
	})
}

// A token in use is refreshed before it expires, so no call gets a 401.
func TestRefresh_HappensBeforeExpiry(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		as, server := harness.Protected(t, mcptest.Authority{Lifetime: 2 * time.Second}, mcptest.Protection{})
		redirect := &harness.Consent{Network: nettest.NetworkOf(t)}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		checkCall(t, "at first", runtime, version, "crm__find")
		refused := len(server.Requests(mcptest.Any))
		for _, request := range server.Requests(mcptest.Any) {
			refused -= boolToInt(request.Token() != "")
		}
		harness.WaitFor(t, func() bool {
			checkCall(t, "meanwhile", runtime, version, "crm__find")
			return len(forms(as, "refresh_token")) >= 2
		})
		for _, request := range server.Requests(mcptest.Any) {
			if request.Token() == "" {
				refused--
			}
		}
		if asked, _, _ := redirect.Told(); refused != 0 || len(asked) != 1 {
			t.Errorf("%d requests went without a token, and %d consents were requested", -refused, len(asked))
		}
	})
}
