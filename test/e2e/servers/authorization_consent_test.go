package servers_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// An authorization page that no longer knows the client never redirects back. The flow times out, and the next
// one registers the client again.
func TestConsent_RegistersAgainAfterTimeout(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for _, status := range []int{400, 422} {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			redirect := &harness.Consent{Network: nettest.NetworkOf(t), Patience: 3 * time.Second}
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}})
			if _, err := harness.Probe(t, runtime, server, harness.UserGrant); err != nil {
				t.Fatal(err)
			}
			if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
				t.Fatal(err)
			}
			as.ForgetClients()
			as.On(mcptest.AuthorizeEndpoint, mcptest.Status(status, "application/json", `{"error":"invalid_client"}`).Once())
			_, err := harness.Probe(t, runtime, server, harness.UserGrant)
			checkFailure(t, fmt.Sprint(status), err, failure.KindAuthorizationRequired, "authorize again")
			harness.WaitFor(t, func() bool { // the connection is backing off
				_, err = harness.Probe(t, runtime, server, harness.UserGrant)
				return err == nil
			})
			if got := len(as.Requests(mcptest.RegisterEndpoint)); got != 2 {
				t.Errorf("%d: %d clients were registered", status, got)
			}
			if _, _, outcomes := redirect.Told(); len(outcomes) != 3 || outcomes[1] == nil || outcomes[2] != nil {
				t.Errorf("%d: the flows ended %v", status, outcomes)
			}
		}
	})
}

// Concurrent calls wait for one consent and then continue. A call with a shorter deadline fails on its own,
// with the reason.
func TestConsent_CallsWaitAndThenContinue(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for name, open := range map[string][]string{"from the beginning": nil, "at the call": {"server/discover", "tools/list"}} {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Open: open})
			thought := make(chan struct{})
			redirect := &harness.Consent{Network: nettest.NetworkOf(t), Thinking: thought}
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
			own := harness.ServerSpec(server)
			own.OAuth = harness.UserGrant
			version := harness.Agent(t, nil, own)
			shortDeadline := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = 400 * time.Millisecond }, own)
			var waiting []*psych.Run
			for range 3 {
				run, err := runtime.Start(t.Context(), harness.Acme, version, "crm__find crm__whoami")
				if err != nil {
					t.Fatal(err)
				}
				waiting = append(waiting, run)
			}
			harness.WaitFor(t, func() bool { _, pages, _ := redirect.Told(); return len(pages) > 0 })
			got, end := callOnce(t, runtime, harness.Acme, shortDeadline, "crm__find")
			if kind := kindOf(got, end); kind != failure.KindAuthorizationRequired && kind != failure.KindDeadlineExceeded || got.Outcome == journal.OutcomeOK {
				t.Errorf("%s: the call with a short deadline ended %+v, and its run %+v", name, got, end.Error)
			}
			_, err := runtime.Probe(harness.Timeout(t, 400*time.Millisecond), harness.Acme, psych.ProbeTarget{URL: server.URL(), OAuth: harness.UserGrant})
			if kind := failure.KindOf(err); open == nil && kind != failure.KindAuthorizationRequired && kind != failure.KindDeadlineExceeded {
				t.Errorf("%s: the probe with a short deadline ended %v", name, err)
			}
			harness.WaitFor(t, func() bool { return grantOf(t, runtime, "acme").State == "needs-authorization" })
			if issued := as.Requests(mcptest.TokenEndpoint); len(issued) > 0 {
				t.Errorf("%s: %d tokens were requested without a consent", name, len(issued))
			}
			close(thought)
			for _, run := range waiting {
				got := harness.Follow(t, run)
				for id, one := range got.Finished {
					if one.Outcome != journal.OutcomeOK {
						t.Errorf("%s: the waiting call %s ended %s, %q", name, id, one.Outcome, one.Result)
					}
				}
				if len(got.Finished) != 2 {
					t.Errorf("%s: a waiting Run ended %+v", name, got.End.Error)
				}
			}
			asked, pages, outcomes := redirect.Told()
			if len(asked) != 1 || len(pages) != 1 || !slices.Equal(outcomes, []error{nil}) {
				t.Fatalf("%s: %d consents were requested, and the flows ended %v", name, len(asked), outcomes)
			}
			about := asked[0]
			if about.Scope != harness.Acme || about.Server != "crm" || about.URL != server.URL() || about.Issuer != as.Issuer() || time.Until(about.Until) <= 0 {
				t.Errorf("%s: the consent request is %+v", name, about)
			}
		}
	})
}

// Each authorization URL has its own state and PKCE S256 challenge, and does not contain the verifier.
func TestConsent_URLHasFreshStateAndPKCEChallenge(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{Metadata: func(document map[string]any) {
		document["scopes_supported"] = []string{"offline_access", "read"}
	}}, mcptest.Protection{})
	redirect := &harness.Consent{}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}})
	for range 3 {
		if _, err := harness.Probe(t, runtime, server, harness.UserGrant); err != nil {
			t.Fatal(err)
		}
		if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
			t.Fatal(err)
		}
	}
	_, pages, _ := redirect.Told()
	once := map[string]bool{}
	for _, one := range pages {
		page, err := url.Parse(one)
		if err != nil {
			t.Fatal(err)
		}
		query := page.Query()
		for name, want := range map[string]string{"response_type": "code", "code_challenge_method": "S256", "prompt": "consent", "scope": "offline_access", "redirect_uri": "http://127.0.0.1:7777/callback"} {
			if query.Get(name) != want {
				t.Errorf("%s is %q, want %q", name, query.Get(name), want)
			}
		}
		for _, name := range []string{"state", "code_challenge"} {
			if len(query.Get(name)) < 43 || once[query.Get(name)] {
				t.Errorf("the %s is short or was used before", name)
			}
			once[query.Get(name)] = true
		}
		for _, form := range forms(as, "authorization_code") {
			if strings.Contains(one, form.Get("code_verifier")) {
				t.Error("the page holds a verifier")
			}
		}
	}
	if len(pages) != 3 {
		t.Errorf("%d pages were shown", len(pages))
	}
}

// A callback is accepted only from the expected authorization server and for the current flow (RFC 9207, RFC
// 6749 section 10.12). Otherwise its content is not shown and its code is not redeemed.
func TestConsent_ValidatesCallback(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		authority mcptest.Authority
		change    func(url.Values)
		good      bool
		says      string
	}{
		"valid":                      {good: true},
		"without iss, as announced":  {authority: mcptest.Authority{WithoutIss: true}, good: true},
		"without the advertised iss": {change: func(back url.Values) { back.Del("iss") }},
		"another iss":                {change: func(back url.Values) { back.Set("iss", "https://evil.example") }},
		"iss and a slash":            {change: func(back url.Values) { back.Set("iss", back.Get("iss")+"/") }},
		"iss in upper case":          {change: func(back url.Values) { back.Set("iss", strings.ToUpper(back.Get("iss"))) }},
		"iss twice":                  {change: func(back url.Values) { back.Add("iss", back.Get("iss")) }},
		"an unannounced other iss":   {authority: mcptest.Authority{WithoutIss: true}, change: func(back url.Values) { back.Set("iss", "https://evil.example") }},
		"no code":                    {change: func(back url.Values) { back.Del("code") }},
		"two codes":                  {change: func(back url.Values) { back.Add("code", "other") }},
		"no consent":                 {authority: mcptest.Authority{Callback: mcptest.Deny("access_denied", "not today")}, says: "not today"},
		"no consent, from another issuer": {
			authority: mcptest.Authority{Callback: mcptest.Deny("access_denied", "not today")},
			change:    func(back url.Values) { back.Set("iss", "https://evil.example") },
		},
		"an invalid scope": {authority: mcptest.Authority{Callback: mcptest.Deny("invalid_scope", "no such thing")}, says: "invalid_scope"},
		"no consent, with the code in the description": {says: "it was [redacted]", change: func(back url.Values) {
			back.Set("error", "access_denied")
			back.Set("error_description", "it was "+back.Get("code"))
		}},
		"temporarily unavailable": {authority: mcptest.Authority{Callback: mcptest.Deny("temporarily_unavailable", "")}, says: "temporarily unavailable"},
	} {
		as, server := harness.Protected(t, test.authority, mcptest.Protection{})
		redirect := &harness.Consent{Change: test.change}
		_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}}), server, harness.UserGrant)
		exchanged := forms(as, "authorization_code")
		if (err == nil) != test.good || len(exchanged) != boolToInt(test.good) {
			t.Errorf("%s: %d codes were sent (%v)", name, len(exchanged), err)
		}
		told := fmt.Sprint(err)
		if !strings.Contains(told, test.says) || test.says == "" && (strings.Contains(told, "not today") || strings.Contains(told, "evil")) {
			t.Errorf("%s: error = %q", name, told)
		}
		if asked, _, outcomes := redirect.Told(); len(asked) != 1 || len(outcomes) != 1 || (outcomes[0] == nil) != test.good {
			t.Errorf("%s: %d flows were started and ended %v", name, len(asked), outcomes)
		}
	}
	// A callback with another state is ignored, and the flow continues.
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	strays := 0
	redirect := &harness.Consent{Change: func(back url.Values) {
		if strays++; strays < 4 {
			back.Set("state", "stray")
		}
	}}
	if _, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}}), server, harness.UserGrant); err != nil || len(forms(as, "authorization_code")) != 1 {
		t.Errorf("after strays: %d codes were sent (%v)", len(forms(as, "authorization_code")), err)
	}
	always := &harness.Consent{Change: func(back url.Values) { back.Set("state", "stray") }}
	if _, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: always}}), server, harness.UserGrant); failure.KindOf(err) != failure.KindAuthorizationRequired {
		t.Errorf("only stray callbacks: %v", err)
	}
}

// Without a Redirect, a request that needs consent fails immediately with AuthorizationRequired and starts no
// flow. A tenant with a stored grant is unaffected.
func TestConsent_FailsImmediatelyWithoutRedirect(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	store := memory.New()
	withDesk := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}, TokenStore: store}})
	if _, err := harness.Probe(t, withDesk, server, harness.UserGrant); err != nil {
		t.Fatal(err)
	}
	alone := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: store}, Model: harness.ByInput()})
	version := harness.OAuthAgent(t, server, harness.UserGrant)
	checkCall(t, "with a grant that was stored", alone, version, "crm__find")
	as.Forget()
	gus := messages.Scope{Tenant: "globex", Principal: "gus"}
	_, err := alone.Probe(t.Context(), gus, psych.ProbeTarget{URL: server.URL(), OAuth: harness.UserGrant})
	checkFailure(t, "a probe", err, failure.KindAuthorizationRequired, "user authorization")
	_, end := callOnce(t, alone, gus, version, "crm__find")
	if end.Error == nil || end.Error.Kind != failure.KindAuthorizationRequired {
		t.Errorf("the run ended %+v", end)
	}
	if shown := grantOf(t, alone, "globex"); shown.State != "needs-authorization" || !strings.Contains(shown.Why, "user authorization") {
		t.Errorf("the grant is %+v", shown)
	}
	if came := as.Requests(mcptest.Any); len(came) > 0 {
		t.Errorf("the authorization server received %s", came[0].Path)
	}
	optional := harness.ServerSpec(server)
	optional.OAuth, optional.Optional = harness.UserGrant, true
	if _, end := callOnce(t, alone, gus, harness.Agent(t, nil, optional), "crm__find"); end.Error == nil || end.Error.Kind != failure.KindAuthorizationRequired {
		t.Errorf("a run for which the server is optional ended %+v", end)
	}
}

// Disconnect closes, deletes and revokes only the selected grant.
func TestDisconnect_ClosesDeletesAndRevokesGrant(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	other := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()), mcptest.Protected(as, mcptest.Protection{}))
	redirect, store := &harness.Consent{}, memory.New()
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store}, Model: harness.ByInput()})
	bob := messages.Scope{Tenant: "acme", Principal: "bob"}
	connect := func(scope messages.Scope, to *mcptest.Server) {
		t.Helper()
		if _, err := runtime.Probe(t.Context(), scope, psych.ProbeTarget{URL: to.URL(), OAuth: harness.UserGrant}); err != nil {
			t.Fatalf("%s: %v", scope, err)
		}
	}
	connect(harness.Acme, server)
	connect(harness.Acme, other)
	connect(bob, server)
	hers := slices.DeleteFunc(server.Tokens(), func(token string) bool { owner, _ := as.Owner(token); return owner.Subject != "ann" })
	closed, err := runtime.Disconnect(t.Context(), harness.Acme, server.URL())
	if err != nil || closed == 0 {
		t.Errorf("disconnecting closed %d (%v)", closed, err)
	}
	given := map[string]string{}
	for _, request := range as.Requests(mcptest.RevokeEndpoint) {
		given[request.Form().Get("token_type_hint")] = request.Form().Get("token")
	}
	if len(given) != 2 || len(hers) != 1 || given["access_token"] != hers[0] || !strings.HasPrefix(given["refresh_token"], "refresh-") {
		t.Errorf("revoked %v, want ann's %v", given, hers)
	}
	// The connection that obtained a consent closes on its own.
	harness.Eventually(t, "two connections remain", func() bool {
		connections, err := runtime.Connections(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		return len(connections) == 2
	})
	consents := func(want int) {
		t.Helper()
		if asked, _, _ := redirect.Told(); len(asked) != want {
			t.Errorf("%d consents were requested, want %d", len(asked), want)
		}
	}
	connect(bob, server)
	connect(harness.Acme, other)
	consents(3)
	connect(harness.Acme, server)
	consents(4)
	// Disconnect also works in a process that has no connection and finds the grant in the store.
	elsewhere := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store}})
	as.Forget()
	if closed, err := elsewhere.Disconnect(t.Context(), messages.Scope{Tenant: "acme"}, ""); err != nil || closed != 0 {
		t.Errorf("disconnecting elsewhere closed %d (%v)", closed, err)
	}
	if revoked := as.Requests(mcptest.RevokeEndpoint); len(revoked) != 6 {
		t.Errorf("%d tokens were revoked for three grants", len(revoked))
	}
	if _, err := elsewhere.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL(), OAuth: harness.UserGrant}); err != nil {
		t.Error(err)
	}
	consents(5)
}

// A grant is deleted even if revocation is unsupported or fails.
func TestDisconnect_DeletesGrantIfRevocationFails(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		authority mcptest.Authority
		before    func(as *mcptest.AuthorizationServer)
	}{
		"no revocation": {authority: mcptest.Authority{Metadata: func(document map[string]any) { delete(document, "revocation_endpoint") }}},
		"it fails":      {before: func(as *mcptest.AuthorizationServer) { as.On(mcptest.RevokeEndpoint, mcptest.Status(503, "", "")) }},
		"it is gone":    {before: (*mcptest.AuthorizationServer).Stop},
	} {
		as, server := harness.Protected(t, test.authority, mcptest.Protection{})
		redirect, store := &harness.Consent{}, memory.New()
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: store}})
		if _, err := harness.Probe(t, runtime, server, harness.UserGrant); err != nil {
			t.Fatal(err)
		}
		if test.before != nil {
			test.before(as)
		}
		if closed, err := runtime.Disconnect(t.Context(), harness.Acme, server.URL()); err != nil || closed == 0 {
			t.Errorf("%s: disconnecting closed %d (%v)", name, closed, err)
		}
		if failures := bridge.Engine(runtime).Warnings.Count(warning.RevocationFailed); (failures == 1) != (test.before != nil) {
			t.Errorf("%s: %d failed revocations were reported", name, failures)
		}
		as.Start()
		if _, err := harness.Probe(t, runtime, server, harness.UserGrant); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if asked, _, _ := redirect.Told(); len(asked) != 2 {
			t.Errorf("%s: %d consents were requested", name, len(asked))
		}
	}
}

// Probes and the connection list show the grant's status.
func TestGrantStatus_AppearsInProbeAndConnections(t *testing.T) {
	t.Parallel()
	// A notification stream would request tokens too, at unpredictable times.
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Scopes: map[string][]string{mcptest.Any: {"read"}}}, mcptest.WithoutListChanged())
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}, Model: harness.ByInput()})
	report, err := harness.Probe(t, runtime, server, harness.UserGrant)
	if err != nil || report.Grant == nil {
		t.Fatalf("the probe found %+v (%v)", report, err)
	}
	harness.WaitFor(t, func() bool { return grantOf(t, runtime, "acme").State == "valid" })
	for where, shown := range map[string]psych.Grant{"the probe": *report.Grant, "the list": grantOf(t, runtime, "acme")} {
		if shown.State != "valid" || shown.Issuer != as.Issuer() || !slices.Equal(shown.Scopes, []string{"read"}) || shown.Why != "" ||
			time.Until(shown.ValidUntil) <= 0 || time.Until(shown.ValidUntil) > time.Hour {
			t.Errorf("%s shows %+v", where, shown)
		}
	}
	release := make(chan struct{})
	as.On("refresh_token", mcptest.Until(release).Then(mcptest.Status(503, "", "")))
	as.RevokeTokens()
	version := harness.OAuthAgent(t, server, harness.UserGrant)
	run, err := runtime.Start(t.Context(), harness.Acme, version, "crm__find")
	if err != nil {
		t.Fatal(err)
	}
	harness.WaitFor(t, func() bool { return grantOf(t, runtime, "acme").State == "refreshing" })
	close(release)
	harness.WaitFor(t, func() bool {
		shown := grantOf(t, runtime, "acme")
		if shown.State == "valid" { // a random backoff ended between two polls; provoke another
			if _, err := runtime.Start(t.Context(), harness.Acme, version, "crm__find"); err != nil {
				t.Fatal(err)
			}
		}
		return shown.State == "backing-off" && strings.Contains(shown.Why, "503")
	})
	as.On("refresh_token")
	harness.Follow(t, run)
	harness.WaitFor(t, func() bool {
		_, _ = callOnce(t, runtime, harness.Acme, version, "crm__find")
		return grantOf(t, runtime, "acme").State == "valid"
	})
	plain := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
	if report, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: plain.URL()}); err != nil || report.Grant != nil {
		t.Errorf("a server without OAuth has the grant %+v (%v)", report.Grant, err)
	}
}
