package servers_test

import (
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestScopes_ComeFromMetadataOnlyIfSpecAndChallengeHaveNone(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ spec, challenge, want string }{{"a", "", "a"}, {"", "b", "b"}, {"a", "b", "a b"}, {"", "", "a b c"}} {
		for _, kind := range []string{spec.GrantClientCredentials, spec.GrantAuthorizationCode} {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{
				Scopes: map[string][]string{mcptest.Any: strings.Fields(test.challenge), mcptest.CallOf("find"): {"a", "b", "c"}},
			})
			consent, grant := &harness.Consent{}, &spec.OAuth{Grant: kind, Scopes: strings.Fields(test.spec)}
			_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: consent}}), server, grant)
			if got := requestedScopes(t, as, consent, grant); err != nil || !slices.Equal(got, []string{test.want}) {
				t.Errorf("%s %+v: requested %q, error %v", kind, test, got, err)
			}
		}
	}
}

func TestScopes_AcceptsCommaSeparatedGrantedScopes(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{Grant: func([]string) []string { return []string{"a,b", "x,y"} }}, mcptest.Protection{})
	report, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, &spec.OAuth{Scopes: []string{"a", "b", "x,y"}})
	if err != nil || !slices.Equal(report.Grant.Scopes, []string{"a", "b", "x,y"}) {
		t.Errorf("got %+v, %v", report.Grant, err)
	}
}

func openListing() mcptest.Protection {
	return mcptest.Protection{Open: []string{"server/discover", "initialize", "notifications/initialized", "tools/list", "subscriptions/listen"}}
}

func TestChallenge_AcceptsNonstandardForms(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		protection mcptest.Protection
		response   mcptest.Behaviour
		scopes     []string // of each token request
	}{
		"403 without a token":     {openListing(), mcptest.Status(403, "", ""), []string{""}},
		"401 without a challenge": {openListing(), mcptest.Status(401, "", ""), []string{""}},
		"relative metadata URL":   {openListing(), mcptest.Unauthorized(`resource_metadata="/.well-known/oauth-protected-resource", scope="a"`), []string{"a"}},
		"renamed header":          {openListing(), mcptest.Header("x-amzn-Remapped-WWW-Authenticate", `Bearer scope="a"`).Then(mcptest.Status(401, "", "")), []string{"a"}},
		"403 invalid_token":       {mcptest.Protection{}, mcptest.Forbidden(`Bearer error="invalid_token"`), []string{"", ""}},
		"401 insufficient_scope":  {mcptest.Protection{}, mcptest.Unauthorized(`Bearer error="insufficient_scope", scope="a"`), []string{"", "a"}},
		"DPoP step-up":            {mcptest.Protection{}, mcptest.Forbidden(`DPoP error="insufficient_scope", scope="a"`), []string{"", "a"}},
	} {
		as, server := harness.Protected(t, mcptest.Authority{}, test.protection)
		server.On("tools/call", test.response.Once())
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
		checkCall(t, name, runtime, harness.OAuthAgent(t, server, harness.ClientGrant), "crm__find")
		if got := requestedScopes(t, as, nil, harness.ClientGrant); !slices.Equal(got, test.scopes) {
			t.Errorf("%s: requested %q, want %q", name, got, test.scopes)
		}
	}
}

func TestProbe_AuthorizesEvenIfListingNeedsNoToken(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		grant    *spec.OAuth
		redirect psych.AuthorizationRedirect
		state    string
		tokens   int
	}{
		{harness.UserGrant, &harness.Consent{}, "valid", 1},
		{harness.ClientGrant, nil, "valid", 1},
		{harness.UserGrant, nil, "needs-authorization", 0},
	} {
		as, server := harness.Protected(t, mcptest.Authority{}, openListing())
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: test.redirect}})
		for range 2 {
			report, err := harness.Probe(t, runtime, server, test.grant)
			if err != nil || len(report.Tools) == 0 || report.Grant.State != test.state || len(as.Requests(mcptest.TokenEndpoint)) != test.tokens {
				t.Errorf("%+v: got %+v, %v", test, report.Grant, err)
			}
		}
	}
}
