package servers_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// loginFixture logs users in to one server with a redirect URI of the test's choice.
type loginFixture struct {
	t       *testing.T
	issuer  *mcptest.AuthorizationServer
	server  *mcptest.Server
	consent *harness.Consent
	store   tokenstore.Store
	runtime *psych.Runtime
}

func newLoginFixture(t *testing.T) *loginFixture {
	f := &loginFixture{t: t, consent: &harness.Consent{}, store: memory.New()}
	f.issuer, f.server = harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	f.runtime = harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: f.consent, TokenStore: f.store}, Model: harness.ByInput()})
	return f
}

// call calls a tool as the user, and checks how many registrations the issuer has received so far.
func (f *loginFixture) call(user, redirectURI string, registrations int) {
	f.t.Helper()
	f.consent.URI = redirectURI
	scope := messages.Scope{Tenant: "acme", Principal: user}
	call, end := callOnce(f.t, f.runtime, scope, harness.OAuthAgent(f.t, f.server, harness.UserGrant), "crm__whoami")
	if _, ok := f.issuer.Owner(harness.FromHex(call.Result)); !ok {
		f.t.Fatalf("%s: result %q, error %v", user, call.Result, end.Error)
	}
	if got := len(f.issuer.Requests(mcptest.RegisterEndpoint)); got != registrations {
		f.t.Fatalf("%s: %d registrations, want %d", user, got, registrations)
	}
}

// clientKey returns the key of the only stored client.
func (f *loginFixture) clientKey() tokenstore.Key {
	f.t.Helper()
	keys, err := f.store.List(f.t.Context(), tokenstore.Owner{Tenant: "acme"})
	var clients []tokenstore.Key
	for _, key := range keys {
		if strings.HasPrefix(key.Name, "client/") {
			clients = append(clients, key)
		}
	}
	if len(clients) != 1 {
		f.t.Fatalf("stored clients: %v, %v", clients, err)
	}
	return clients[0]
}

func TestRegistration_IsReplacedForAnotherLoopbackPort(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"http://127.0.0.1", "http://[::1]", "http://localhost"} {
		f := newLoginFixture(t)
		f.call("ann", host+":7001/callback", 1)
		f.call("bob", host+":7001/callback", 1)
		f.call("cat", host+":7002/callback", 2)
		body := f.issuer.Requests(mcptest.RegisterEndpoint)[1].Body
		if got := gjson.GetBytes(body, "redirect_uris.0").Str; got != host+":7002/callback" {
			t.Errorf("registered %s", got)
		}
		f.clientKey()

		f.issuer.RevokeTokens()
		f.call("ann", host+":7003/callback", 2) // refreshes with the first client
	}
}

func TestRegistration_FallsBackToStoredClient(t *testing.T) {
	t.Parallel()
	f := newLoginFixture(t)
	f.call("ann", "http://127.0.0.1:7001/callback", 1)
	f.issuer.On(mcptest.RegisterEndpoint, mcptest.Status(http.StatusForbidden, "", ""))
	f.call("bob", "http://127.0.0.1:7002/callback", 2)
}

func TestRegistration_WithUnknownURIsIsReplacedOnlyForLoopback(t *testing.T) {
	t.Parallel()
	for uri, want := range map[string]int{"http://127.0.0.1:7001/callback": 2, "https://agents.example.com/console/": 1} {
		f := newLoginFixture(t)
		f.call("ann", uri, 1)
		stored, _ := f.store.Load(t.Context(), f.clientKey())
		var client map[string]any
		if err := json.Unmarshal(stored.Value, &client); err != nil {
			t.Fatal(err)
		}
		delete(client, "redirect_uris")
		older, _ := json.Marshal(client)
		if _, err := f.store.Swap(t.Context(), f.clientKey(), stored.Version, older); err != nil {
			t.Fatal(err)
		}
		f.call("bob", uri, want)
	}
}

func TestDiscovery_QueriesOfOneResourceHaveTheirOwnGrants(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Challenge: func(_ int, params map[string]string) { clear(params) }})
	// The first login finds the metadata only at the location that has the path but not the query.
	server.On("/.well-known/oauth-protected-resource", mcptest.Status(http.StatusForbidden, "", ""))
	server.On("/.well-known/oauth-protected-resource/mcp", mcptest.Status(http.StatusNotFound, "", "").Once())
	consent := &harness.Consent{}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: consent}})
	for _, toolset := range []string{"logs", "metrics", "logs"} {
		target := psych.ProbeTarget{URL: server.URL() + "?toolsets=" + toolset, OAuth: harness.UserGrant}
		if _, err := runtime.Probe(t.Context(), harness.Acme, target); err != nil {
			t.Fatal(err)
		}
	}
	if _, pages, _ := consent.Told(); len(pages) != 2 {
		t.Errorf("%d logins, want 2", len(pages))
	}
}

// This server compares the whole request URI, and serves the origin's document at several locations.
func TestDiscovery_TriesTheRootAfterTheLocationWithoutQuery(t *testing.T) {
	t.Parallel()
	const root = "/.well-known/oauth-protected-resource"
	for _, hasRoot := range []bool{true, false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			found := r.RequestURI == root+"/mcp" || (r.RequestURI == root && hasRoot)
			if !found {
				http.NotFound(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(map[string]string{"resource": "http://" + r.Host})
		}))
		t.Cleanup(server.Close)
		client := oauth.Client{HTTP: server.Client(), Resource: server.URL + "/mcp?toolsets=logs", Timeout: testenv.HangTimeout}
		resource, absent, err := client.DiscoverResource(t.Context(), oauth.Challenge{})
		if absent || (err == nil) != hasRoot || (hasRoot && resource.From != server.URL+root) {
			t.Errorf("with a root document %t: got %+v, absent %t, %v", hasRoot, resource, absent, err)
		}
	}
}
