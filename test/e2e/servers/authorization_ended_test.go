package servers_test

import (
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// The server would execute the call without a token, as an anonymous user.
func TestEndedGrant_SendsNoCallWithoutToken(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		as, server := harness.Protected(t, mcptest.Authority{Lifetime: 10 * time.Second}, mcptest.Protection{Open: []string{"tools/list", "tools/call"}})
		store, version := memory.New(), harness.OAuthAgent(t, server, harness.UserGrant)
		consenting := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{Network: nettest.NetworkOf(t)}, TokenStore: store}, Model: harness.ByInput()})
		checkCall(t, "the consent", consenting, version, "crm__find")
		if err := consenting.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: store}, Model: harness.ByInput()})
		checkCall(t, "with the stored grant", runtime, version, "crm__find")
		as.RevokeGrants()
		time.Sleep(11 * time.Second) // the refresh in the background fails
		for range 2 {
			if got, end := callOnce(t, runtime, harness.Acme, version, "crm__find"); kindOf(got, end) != failure.KindAuthorizationRequired {
				t.Errorf("the call ended %s, and its Run with %+v", got.Outcome, end.Error)
			}
		}
		for _, call := range server.Requests("tools/call") {
			if call.Token() == "" {
				t.Error("a call was sent without a token")
			}
		}
	})
}

// No request is sent after the grant has ended, so no challenge names the metadata and the scopes again.
func TestEndedGrant_RequestsConsentWithoutChallenge(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		as, server := harness.Protected(t, mcptest.Authority{Lifetime: 10 * time.Second}, mcptest.Protection{
			Scopes: map[string][]string{mcptest.Any: {"orders"}},
			Challenge: func(_ int, params map[string]string) {
				origin, _, _ := strings.Cut(params["resource_metadata"], "/.well-known")
				params["resource_metadata"] = origin + "/metadata"
			},
		})
		server.On("/metadata", mcptest.Status(200, "application/json", fmt.Sprintf(`{"resource":%q,"authorization_servers":[%q]}`, server.URL(), as.Issuer())))
		server.On("/.well-known/oauth-protected-resource/mcp", mcptest.Status(404, "", ""))
		server.On("/.well-known/oauth-protected-resource", mcptest.Status(404, "", ""))
		user, version := &harness.Consent{Network: nettest.NetworkOf(t)}, harness.OAuthAgent(t, server, harness.UserGrant)
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: user}, Model: harness.ByInput()})
		checkCall(t, "the consent", runtime, version, "crm__find")
		as.RevokeGrants()
		time.Sleep(11 * time.Second)
		checkCall(t, "after the grant has ended", runtime, version, "crm__find")
		_, pages, _ := user.Told()
		if page, err := url.Parse(pages[len(pages)-1]); err != nil || len(pages) != 2 || !strings.Contains(page.Query().Get("scope"), "orders") {
			t.Errorf("the user opened %q (%v)", pages, err)
		}
	})
}

// The user declines the first consent at the new issuer, and the next one has no challenge.
func TestEndedGrant_KeepsToTheNewIssuer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		retired, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{
			Challenge: func(_ int, params map[string]string) {
				origin, _, _ := strings.Cut(params["resource_metadata"], "/.well-known")
				params["resource_metadata"] = origin + "/metadata"
			},
		})
		successor := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
		metadata := func(as *mcptest.AuthorizationServer) mcptest.Behaviour {
			return mcptest.Status(200, "application/json", fmt.Sprintf(`{"resource":%q,"authorization_servers":[%q]}`, server.URL(), as.Issuer()))
		}
		server.On("/metadata", metadata(retired))
		server.On("/.well-known/oauth-protected-resource/mcp", mcptest.Status(404, "", ""))
		server.On("/.well-known/oauth-protected-resource", mcptest.Status(404, "", ""))
		var declines atomic.Bool
		user := &harness.Consent{Network: nettest.NetworkOf(t), Change: func(callback url.Values) {
			if declines.Load() {
				callback.Del("code")
				callback.Set("error", "access_denied")
			}
		}}
		version := harness.OAuthAgent(t, server, harness.UserGrant)
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: user}, Model: harness.ByInput()})
		checkCall(t, "the consent", runtime, version, "crm__find")
		retired.RevokeTokens()
		server.On("/metadata", metadata(successor))
		declines.Store(true)
		for range 2 {
			callOnce(t, runtime, harness.Acme, version, "crm__find")
			time.Sleep(time.Minute)
		}
		_, pages, _ := user.Told()
		if len(pages) != 3 || !strings.HasPrefix(pages[1], successor.Issuer()) || !strings.HasPrefix(pages[2], successor.Issuer()) {
			t.Errorf("the user opened %q, want the last two at %s", pages, successor.Issuer())
		}
	})
}
