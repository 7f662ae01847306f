package clients_test

import (
	"context"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// The client knows only the gateway's URL. It discovers the provider, registers, sends its user to
// log in, and exchanges the code for a token whose audience is the gateway.
func TestGateway_ClientLogsInWithOAuth(t *testing.T) {
	testenv.Essential(t)
	t.Parallel()
	provider := oidcprovider.Start(t, time.Hour)
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
	runtime, specs := newRuntime(t, psych.Options{}), specsOf(t, spec.Server{URL: server.URL()})
	front := httptest.NewUnstartedServer(nil)
	url := "http://" + front.Listener.Addr().String() + "/mcp/a"
	verifier := access.NewOIDC(access.OIDCOptions{Issuer: provider.Origin(), Audiences: []string{url}, Tenant: "sub"})
	front.Config.Handler = gateway.New(gateway.Options{
		Runtime: runtime, Specs: specs, Issuer: provider.Origin(), Scopes: []string{"read"},
		Door: httpapi.New(httpapi.Options{Runtime: runtime, Access: verifier, Specs: specs}),
	})
	front.Start()
	defer front.Close()

	var logins atomic.Int64
	handler, err := auth.NewAuthorizationCodeHandler(&auth.AuthorizationCodeHandlerConfig{
		DynamicClientRegistrationConfig: &auth.DynamicClientRegistrationConfig{Metadata: &oauthex.ClientRegistrationMetadata{
			RedirectURIs: []string{front.URL + "/callback"}, TokenEndpointAuthMethod: "none",
		}},
		AuthorizationCodeFetcher: func(ctx context.Context, args *auth.AuthorizationArgs) (*auth.AuthorizationResult, error) {
			logins.Add(1)
			query, err := oidcprovider.Visit(ctx, "ann", args.URL)
			return &auth.AuthorizationResult{Code: query.Get("code"), State: query.Get("state"), Iss: query.Get("iss")}, err
		},
	})
	check(t, err)
	session, err := mcp.NewClient(&mcp.Implementation{Name: "go-sdk"}, nil).Connect(t.Context(), &mcp.StreamableClientTransport{Endpoint: url, OAuthHandler: handler}, nil)
	check(t, err)
	defer session.Close()
	found, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "s__find"})
	check(t, err)

	if scope := lastRun(t, runtime)[0].Entry.(journal.RunStarted).Scope; found.IsError || scope.Principal != "ann" || logins.Load() != 1 {
		t.Errorf("got %+v for %+v after %d logins", found, scope, logins.Load())
	}
	if server.Requests("tools/call")[0].Token() != "" {
		t.Error("the caller's token was forwarded")
	}
}
