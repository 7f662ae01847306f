package servers_test

import (
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestRefresh_SendsRequestedScopesUnlessRejected(t *testing.T) {
	t.Parallel()
	const requested = "read write"
	for name, test := range map[string]struct {
		grant func([]string) []string
		// rejection is the response to a refresh with the scope parameter, or "".
		rejection string
		// want lists the scope parameters of two refreshes.
		want []string
	}{
		"accepted":       {nil, "", []string{requested, requested}},
		"partly granted": {mcptest.Only("read"), "", []string{requested, "", ""}},
		"Salesforce":     {nil, `{"error":"invalid_request","error_description":"scope parameter not supported"}`, []string{requested, "", ""}},
		"no reason":      {nil, `{"error":"invalid_request"}`, []string{requested, "", requested, ""}},
		"invalid_grant":  {mcptest.Only("read"), `{"error":"invalid_grant"}`, []string{requested, "", requested, ""}},
	} {
		harness.Virtual(t, func(t testing.TB) {
			as, server := harness.Protected(t, mcptest.Authority{Grant: test.grant}, mcptest.Protection{})
			as.On("refresh_token", slices.Repeat([]mcptest.Behaviour{mcptest.Do("check the scope", func(x *mcptest.Exchange) {
				if test.rejection == "" || !x.Request.Form().Has("scope") {
					x.Ordinary()
					return
				}
				x.Writer().WriteHeader(400)
				_, _ = x.Writer().Write([]byte(test.rejection))
			})}, len(test.want))...)
			grant, consent := *harness.UserGrant, &harness.Consent{Network: nettest.NetworkOf(t)}
			grant.Scopes = []string{"read", "write"}
			version := harness.OAuthAgent(t, server, &grant)
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: consent, TokenStore: memory.New()}, Model: harness.ByInput()})
			checkCall(t, name, runtime, version, "crm__find")
			for range 2 {
				time.Sleep(time.Minute)
				as.RevokeTokens()
				checkCall(t, name, runtime, version, "crm__find")
			}
			var sent []string
			for _, form := range forms(as, "refresh_token") {
				sent = append(sent, form.Get("scope"))
			}
			if logins, _, _ := consent.Told(); len(logins) != 1 || !slices.Equal(sent, test.want) || as.Reused() > 0 {
				t.Errorf("%s: %d logins, %d reused tokens, refreshes with the scopes %q, want %q", name, len(logins), as.Reused(), sent, test.want)
			}
		})
	}
}
