package servers_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// The registration response overrides the request (RFC 7591 section 3.2.1). The client uses only the assigned
// method (RFC 6749 section 2.3), and sends each code and refresh token once.
func TestRegistration_ResponseDeterminesAuthMethod(t *testing.T) {
	t.Parallel()
	without := func(names ...string) func(_, answer map[string]any) {
		return func(_, answer map[string]any) {
			for _, name := range names {
				delete(answer, name)
			}
		}
	}
	with := func(pairs ...any) func(_, answer map[string]any) {
		return func(_, answer map[string]any) {
			for i := 0; i < len(pairs); i += 2 {
				answer[pairs[i].(string)] = pairs[i+1]
			}
		}
	}
	none, post := "none", "client_secret_post"
	for name, test := range map[string]struct {
		asked  *string
		answer func(asked, answer map[string]any)
		method string
	}{
		"as requested":                            {answer: with(), method: "client_secret_basic"},
		"requested none, got no secret":           {asked: &none, answer: with(), method: "none"},
		"requested none, got only an ID":          {asked: &none, answer: without("token_endpoint_auth_method"), method: "none"},
		"requested a secret, got only an ID":      {asked: &post, answer: without("token_endpoint_auth_method", "client_secret"), method: "none"},
		"requested none, got client_secret_post":  {asked: &none, answer: with("client_secret", "s-1", "token_endpoint_auth_method", "client_secret_post"), method: "client_secret_post"},
		"requested none, got client_secret_basic": {asked: &none, answer: with("client_secret", "s-1", "token_endpoint_auth_method", "client_secret_basic"), method: "client_secret_basic"},
		"a secret and no method": {asked: &none, answer: func(_, answer map[string]any) {
			answer["client_secret"] = "s-1"
			delete(answer, "token_endpoint_auth_method")
		}, method: "client_secret_basic"},
		"a secret and the method none":                        {answer: with("token_endpoint_auth_method", "none"), method: "none"},
		"a secret with special characters":                    {answer: with("client_secret", "s:%+ /ü&="), method: "client_secret_basic"},
		"jwks object and string client_id_issued_at":          {answer: with("jwks", map[string]any{"keys": []any{}}, "client_id_issued_at", "1700000000"), method: "client_secret_basic"},
		"fractional client_id_issued_at and null grant_types": {answer: with("client_id_issued_at", 1700000000.5, "grant_types", nil), method: "client_secret_basic"},
	} {
		t.Run(name, func(t *testing.T) {
			as, server := harness.Protected(t, mcptest.Authority{Registration: test.answer}, mcptest.Protection{})
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}, Model: harness.ByInput()})
			version := harness.OAuthAgent(t, server, &spec.OAuth{Grant: spec.GrantAuthorizationCode, TokenEndpointAuthMethod: test.asked})
			checkCall(t, "after consent", runtime, version, "crm__find")
			as.RevokeTokens()
			checkCall(t, "after a refresh", runtime, version, "crm__find")
			asked := as.Requests(mcptest.TokenEndpoint)
			if len(asked) != 2 || len(forms(as, "authorization_code")) != 1 || len(forms(as, "refresh_token")) != 1 {
				t.Errorf("%d token requests were sent", len(asked))
			}
			for _, request := range asked {
				form := request.Form()
				if request.AuthenticationMethod() != test.method {
					t.Errorf("the client authenticated with %s, want %s", request.AuthenticationMethod(), test.method)
				}
				if _, named := form["client_id"]; named != (test.method != "client_secret_basic") {
					t.Errorf("the form of %s names the client: %v", test.method, named)
				}
			}
			if registered := as.Requests(mcptest.RegisterEndpoint); len(registered) != 1 {
				t.Errorf("%d clients were registered", len(registered))
			}
		})
	}
}

// documentedClient serves a client ID metadata document and returns its URL.
func documentedClient(t testing.TB) string {
	var host *mcptest.Host
	host = mcptest.NewHost(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		document, _ := json.Marshal(map[string]any{
			"client_id": host.URL() + "/client.json", "redirect_uris": []string{"http://127.0.0.1/callback"},
			"token_endpoint_auth_method": "none",
		})
		_, _ = w.Write(document)
	}))
	return host.URL() + "/client.json"
}

// If the authorization server supports metadata documents, the document's URL is the ID of a public client.
// Otherwise the client is registered.
func TestClientID_UsesMetadataDocumentIfSupported(t *testing.T) {
	t.Parallel()
	for _, taken := range []bool{true, false} {
		as, server := harness.Protected(t, mcptest.Authority{DocumentClients: taken}, mcptest.Protection{})
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}})
		document := documentedClient(t)
		if _, err := harness.Probe(t, runtime, server, &spec.OAuth{Grant: spec.GrantAuthorizationCode, CIMDURL: document}); err != nil {
			t.Errorf("supported %v: %v", taken, err)
		}
		registered, exchanged := as.Requests(mcptest.RegisterEndpoint), as.Requests("authorization_code")
		if len(exchanged) != 1 || len(registered) != 1-boolToInt(taken) {
			t.Fatalf("supported %v: %d clients were registered and %d codes sent", taken, len(registered), len(exchanged))
		}
		public := exchanged[0].AuthenticationMethod() == "none" && exchanged[0].Form().Get("client_id") == document
		if public != taken {
			t.Errorf("supported %v: the client was %q by %s", taken, exchanged[0].Form().Get("client_id"), exchanged[0].AuthenticationMethod())
		}
	}
}

func boolToInt(holds bool) int {
	if holds {
		return 1
	}
	return 0
}

func TestRegistration_IsReusedPerTenantAndRedirectURI(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	redirect := &harness.Consent{}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}})
	registered := func(label string, want int) {
		t.Helper()
		if got := len(as.Requests(mcptest.RegisterEndpoint)); got != want {
			t.Errorf("%s: %d clients were registered, want %d", label, got, want)
		}
	}
	connect := func(scope messages.Scope) {
		t.Helper()
		if _, err := runtime.Probe(t.Context(), scope, psych.ProbeTarget{URL: server.URL(), OAuth: harness.UserGrant}); err != nil {
			t.Errorf("%s: %v", scope, err)
		}
	}
	bob, other := messages.Scope{Tenant: "acme", Principal: "bob"}, messages.Scope{Tenant: "globex", Principal: "ann"}
	connect(harness.Acme)
	connect(bob)
	registered("two users of a tenant", 1)
	for range 3 {
		if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
			t.Fatal(err)
		}
		connect(harness.Acme)
	}
	registered("connected again", 1)
	connect(other)
	registered("another tenant", 2)
	// A different redirect URI needs a new registration.
	redirect.URI = "http://127.0.0.1:7777/elsewhere"
	if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
		t.Fatal(err)
	}
	connect(harness.Acme)
	registered("another redirect URI", 3)
	// So does another loopback port, because some servers compare it.
	redirect.URI = "http://127.0.0.1:8888/elsewhere"
	if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
		t.Fatal(err)
	}
	connect(harness.Acme)
	registered("another port", 4)
}

// A dynamic client that the authorization server has forgotten is registered again, and the request is
// retried. A preregistered client is not replaced.
func TestRegistration_IsRepeatedAfterInvalidClient(t *testing.T) {
	t.Parallel()
	forgotten := func(status int) mcptest.Behaviour {
		return mcptest.Status(status, "application/json", `{"error":"invalid_client","error_description":"who is that"}`)
	}
	for _, grant := range []*spec.OAuth{harness.ClientGrant, harness.UserGrant} {
		kind := cmp.Or(grant.Grant, spec.GrantClientCredentials)
		// A notification stream or an expiring tool list would request tokens too, at unpredictable times.
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.WithoutListChanged(), mcptest.Cache(time.Hour, "private"))
		redirect := &harness.Consent{}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
		version := harness.OAuthAgent(t, server, grant)
		checkCall(t, kind+", at first", runtime, version, "crm__find")
		for n, forget := range []func(){
			as.ForgetClients,
			func() { as.On(mcptest.TokenEndpoint, forgotten(401).Once()) },
			func() { as.On(mcptest.TokenEndpoint, forgotten(400).Once()) },
		} {
			forget()
			as.RevokeTokens()
			checkCall(t, fmt.Sprintf("%s, forgotten %d times", kind, n+1), runtime, version, "crm__find")
			if got := len(as.Requests(mcptest.RegisterEndpoint)); got != n+2 {
				t.Errorf("%s, forgotten %d times: %d clients were registered", kind, n+1, got)
			}
		}
		// A client that is always rejected is not registered in an endless loop.
		as.On(mcptest.TokenEndpoint, forgotten(401))
		as.RevokeTokens()
		as.Forget()
		got, end := callOnce(t, runtime, harness.Acme, version, "crm__find")
		if got.Error == nil && end.Error == nil {
			t.Errorf("%s: a call of a client that is not known ended %+v", kind, got)
		}
		if n := len(as.Requests(mcptest.RegisterEndpoint)); n > 2 {
			t.Errorf("%s: %d unnecessary registrations", kind, n)
		}
	}
	as, server := harness.Protected(t, mcptest.Authority{Clients: []mcptest.Client{{ID: "service", Secret: "right"}}}, mcptest.Protection{})
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"client": "wrong"}}}})
	_, err := harness.Probe(t, runtime, server, &spec.OAuth{PreregisteredClientID: "service", ClientSecretCredential: "client", Issuer: as.Issuer()})
	checkFailure(t, "a secret that is wrong", err, failure.KindAuthorizationRequired, "invalid_client")
	if got := len(as.Requests(mcptest.RegisterEndpoint)); got != 0 {
		t.Errorf("%d clients were registered instead of the preregistered one", got)
	}
}

func TestRegistration_IsRepeatedWhenSecretExpires(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{Registration: func(_, answer map[string]any) {
		answer["client_secret_expires_at"] = time.Now().Add(-time.Second).Unix()
	}}, mcptest.Protection{})
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
	for connected, want := range []int{1, 2, 2} {
		if connected == 1 {
			as.Change(func(a *mcptest.Authority) { a.Registration = nil })
		}
		if _, err := harness.Probe(t, runtime, server, harness.ClientGrant); err != nil {
			t.Fatal(err)
		}
		if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
			t.Fatal(err)
		}
		if got := len(as.Requests(mcptest.RegisterEndpoint)); got != want {
			t.Errorf("connected %d times: %d clients were registered, want %d", connected+1, got, want)
		}
	}
}

// A failed registration reports its status, and is a transient error if the status is.
func TestRegistration_ReportsFailureStatus(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for status, kind := range map[int]failure.Kind{
			403: failure.KindAuthorizationRequired, 429: failure.KindMcpServerUnreachable, 503: failure.KindMcpServerUnreachable,
		} {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			as.On(mcptest.RegisterEndpoint, mcptest.Status(status, "", ""))
			_, err := harness.Start(t, psych.Options{MCP: &psych.MCP{ConnectTimeout: 2 * time.Second}}).Probe(harness.Timeout(t, 3*time.Second), harness.Acme, psych.ProbeTarget{URL: server.URL(), OAuth: harness.ClientGrant})
			checkFailure(t, fmt.Sprint(status), err, kind, "registration endpoint", fmt.Sprint(status))
			if got := len(as.Requests(mcptest.RegisterEndpoint)); status == 403 && got != 1 {
				t.Errorf("%d: got %d registration requests", status, got)
			}
		}
		as, server := harness.Protected(t, mcptest.Authority{Metadata: func(document map[string]any) { delete(document, "registration_endpoint") }}, mcptest.Protection{})
		_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant)
		checkFailure(t, "no registration", err, failure.KindAuthorizationRequired, as.Issuer())
	})
}
