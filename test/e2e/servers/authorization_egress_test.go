package servers_test

import (
	"fmt"
	"strings"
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
)

// otherOrigins returns URLs whose origin differs from the server's by port, host name, subdomain or scheme.
func otherOrigins(server *mcptest.Server, otherHost *mcptest.Host) map[string]string {
	port := otherHost.URL()[strings.LastIndexByte(otherHost.URL(), ':'):]
	same := server.Origin()[strings.LastIndexByte(server.Origin(), ':'):]
	places := map[string]string{
		"another port":                 otherHost.URL() + "/mcp",
		"a name of the same machine":   "http://localhost" + port + "/mcp",
		"a subdomain":                  "http://sub.localhost" + port + "/mcp",
		"a name, and the same port":    "http://localhost" + same + "/mcp",
		"user information, and a name": "http://127.0.0.1" + same + "@localhost" + port + "/mcp",
		"a scheme-relative URL":        "//127.0.0.1" + port + "/mcp",
	}
	if strings.HasPrefix(server.Origin(), "https") {
		places["plain http"] = "http" + strings.TrimPrefix(server.Origin(), "https") + "/mcp"
	}
	return places
}

// Whatever its status, a redirect never sends a token or a request body to another origin.
func TestRedirect_SendsNoTokenToAnotherOrigin(t *testing.T) {
	t.Parallel()
	otherHost := mcptest.NewHost(t, nil)
	for name, revision := range map[string][]mcptest.Option{
		"2026-07-28": {mcptest.Modern()}, "2025-11-25": {mcptest.Legacy("2025-11-25")}, "over TLS": {mcptest.Modern(), mcptest.TLS()},
	} {
		_, server := harness.Protected(t, mcptest.Authority{TLS: name == "over TLS"}, mcptest.Protection{}, revision...)
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput(), RootCAs: mcptest.RootCAs()})
		version := harness.OAuthAgent(t, server, harness.ClientGrant)
		checkCall(t, name, runtime, version, "crm__find")
		for place, where := range otherOrigins(server, otherHost) {
			for _, status := range []int{301, 302, 303, 307, 308} {
				server.On(mcptest.CallOf("find"), mcptest.Redirect(status, where))
				got, end := callOnce(t, runtime, harness.Acme, version, "crm__find")
				if got.Outcome == journal.OutcomeOK || end.State != journal.StateCompleted {
					t.Errorf("%s, %d to %s: the call ended %+v", name, status, place, got)
				}
			}
		}
		// The same holds for a first connection and for the notification stream.
		server.On(mcptest.Any, mcptest.Redirect(307, otherHost.URL()+"/mcp"))
		fresh := harness.Start(t, psych.Options{MCP: &psych.MCP{}, RootCAs: mcptest.RootCAs()})
		if _, err := harness.Probe(t, fresh, server, harness.ClientGrant); err == nil {
			t.Errorf("%s: a cross-origin redirect was followed", name)
		}
		server.On(mcptest.Any)
		server.On(mcptest.CallOf("find"))
		// A background listing that was redirected may still be in flight. This Run waits for it, and may share its error.
		callOnce(t, runtime, harness.Acme, version, "crm__find")
		checkCall(t, name+", afterwards", runtime, version, "crm__find")
	}
	if came := otherHost.Requests(); len(came) > 0 {
		t.Errorf("the other origin got %d requests, the first with %v", len(came), came[0].Header)
	}
}

// A request with a code, refresh token or client secret follows no redirect, even on the same origin (RFC 9700
// section 4.12). Metadata requests follow same-origin redirects.
func TestRedirect_IsNotFollowedWithCredentials(t *testing.T) {
	t.Parallel()
	otherHost := mcptest.NewHost(t, nil)
	for _, status := range []int{301, 302, 303, 307, 308} {
		for _, endpoint := range []string{mcptest.RegisterEndpoint, mcptest.TokenEndpoint, mcptest.RevokeEndpoint, "refresh_token"} {
			for _, own := range []bool{false, true} {
				label := fmt.Sprintf("%d of %s, on its own origin: %v", status, endpoint, own)
				as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
				where := otherHost.URL() + "/token"
				if own {
					where = as.Origin() + "/elsewhere"
				}
				redirect := &harness.Consent{}
				runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}, Model: harness.ByInput()})
				version := harness.OAuthAgent(t, server, harness.UserGrant)
				if endpoint == "refresh_token" || endpoint == mcptest.RevokeEndpoint {
					checkCall(t, label, runtime, version, "crm__find")
				}
				as.On(endpoint, mcptest.Redirect(status, where))
				as.RevokeTokens()
				switch endpoint {
				case mcptest.RevokeEndpoint:
					if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
						t.Errorf("%s: %v", label, err)
					}
				default:
					if got, _ := callOnce(t, runtime, harness.Acme, version, "crm__find"); got.Outcome == journal.OutcomeOK {
						t.Errorf("%s: the call ended %+v", label, got)
					}
				}
				if len(as.Requests(endpoint)) == 0 || len(as.Requests("/elsewhere")) > 0 {
					t.Errorf("%s: %d requests came, and %d followed", label, len(as.Requests(endpoint)), len(as.Requests("/elsewhere")))
				}
			}
		}
	}
	for where, follows := range map[string]bool{otherHost.URL() + "/metadata": false, "/moved": true} {
		const well = "/.well-known/oauth-authorization-server"
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		as.On(well, mcptest.Redirect(307, where))
		as.On("/.well-known/openid-configuration", mcptest.Status(404, "", ""))
		as.On("/moved", mcptest.JSON(fmt.Sprintf(`{"issuer":%q,"token_endpoint":"%s/token","registration_endpoint":"%s/register"}`, as.Issuer(), as.Origin(), as.Origin())))
		if _, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant); (err == nil) != follows {
			t.Errorf("metadata that moved to %s: %v", where, err)
		}
	}
	if came := otherHost.Requests(); len(came) > 0 {
		t.Errorf("the other origin got %d requests, the first %s with %q", len(came), came[0].Path, came[0].Body)
	}
}

// With HTTP+SSE, the server announces the URL to post to. It must have the same origin, and only the first
// announcement counts.
func TestSSE_RejectsEndpointOnAnotherOrigin(t *testing.T) {
	t.Parallel()
	otherHost := mcptest.NewHost(t, nil)
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.HTTPSSE())
	for place, where := range otherOrigins(server, otherHost) {
		server.On(mcptest.Get, mcptest.Do("an endpoint elsewhere", func(x *mcptest.Exchange) {
			if x.Request.Token() == "" || !strings.HasSuffix(x.Request.Path, "/sse") {
				x.Ordinary()
				return
			}
			x.Events("event: endpoint\ndata: " + where + "\n\n")
			<-x.Context().Done()
		}))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		if _, err := harness.Probe(t, runtime, server, harness.ClientGrant); err == nil {
			t.Errorf("%s: the endpoint was accepted", place)
		}
	}
	server.On(mcptest.Get)
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
	version := harness.OAuthAgent(t, server, harness.ClientGrant)
	checkCall(t, "same origin", runtime, version, "crm__find")
	server.WriteStreams("event: endpoint\ndata: " + otherHost.URL() + "/mcp\n\n")
	checkCall(t, "after a second endpoint event", runtime, version, "crm__find")
	if came := otherHost.Requests(); len(came) > 0 {
		t.Errorf("the other origin got %d requests, the first with %v", len(came), came[0].Header)
	}
}

// The tenant's egress policy applies to every URL in metadata or a challenge, so a server cannot direct
// requests to internal addresses.
func TestDiscovery_BlocksInternalAddresses(t *testing.T) {
	t.Parallel() // DNS lookups are slow
	inside := mcptest.NewHost(t, nil)
	closed := "http://127.0.0.2" + inside.URL()[strings.LastIndexByte(inside.URL(), ':'):]
	steps := map[string]func(where string, authority *mcptest.Authority, how *mcptest.Protection){
		"the challenge's metadata": func(where string, _ *mcptest.Authority, how *mcptest.Protection) {
			how.Challenge = func(_ int, params map[string]string) { params["resource_metadata"] = where }
		},
		"the authorization server": func(where string, _ *mcptest.Authority, how *mcptest.Protection) {
			how.Metadata = func(document map[string]any) { document["authorization_servers"] = []string{where} }
		},
		"the token endpoint":        setEndpoint("token_endpoint"),
		"the registration endpoint": setEndpoint("registration_endpoint"),
	}
	for place, where := range map[string]string{
		"closed to the tenant":             closed + "/x",
		"a private address":                "http://10.0.0.1/x",
		"the machine's metadata":           "http://169.254.169.254/latest/meta-data",
		"a private address as an IPv6 one": "http://[::ffff:10.0.0.1]/x",
		"a unique local address":           "http://[fd00::1]/x",
		"a link-local address":             "http://[fe80::1%25lo]/x",
		"a private address as one number":  "http://167772161/x",
		"a private address in octal":       "http://012.0.0.1/x",
		"a private address in hexadecimal": "http://0xa.0.0.1/x",
		"shared address space":             "http://100.64.0.1/x",
		"a NAT64 address":                  "http://[64:ff9b::a00:1]/x",
		"all addresses":                    "http://0.0.0.0/x",
		"a script":                         "javascript:alert(1)",
		"a file":                           "file:///etc/passwd",
		"another scheme":                   "gopher://127.0.0.1/x",
		"user information":                 "http://a:b@127.0.0.1/x",
		"a fragment":                       "http://127.0.0.1/x#y",
		"no URL":                           "::",
	} {
		for step, steer := range steps {
			authority, how := mcptest.Authority{}, mcptest.Protection{}
			steer(where, &authority, &how)
			as, server := harness.Protected(t, authority, how)
			runtime := harness.Start(t, psych.Options{
				MCP:     &psych.MCP{},
				Tenants: map[string]psych.Tenant{"acme": {DenyHosts: []string{"127.0.0.2", "0.0.0.0"}}},
			})
			_, err := runtime.Probe(harness.Timeout(t, time.Minute), harness.Acme, psych.ProbeTarget{URL: server.URL(), OAuth: harness.ClientGrant})
			// Some resolvers treat these spellings as addresses, and others as unknown names.
			unknown := strings.HasPrefix(place, "a private address ") && failure.KindOf(err) == failure.KindMcpServerUnreachable
			switch kind := failure.KindOf(err); {
			case kind == failure.KindEgressDenied, kind == failure.KindMcpProtocolError, unknown:
			default:
				t.Errorf("%s at %s: %s, %v", step, place, kind, err)
			}
			if issued := as.Requests(mcptest.TokenEndpoint); len(issued) > 0 {
				t.Errorf("%s at %s: a token was requested", step, place)
			}
		}
	}
	if came := inside.Requests(); len(came) > 0 {
		t.Errorf("%d requests reached the internal host", len(came))
	}
}

// setEndpoint returns a function that sets an endpoint in the authorization server's metadata.
func setEndpoint(endpoint string) func(string, *mcptest.Authority, *mcptest.Protection) {
	return func(where string, authority *mcptest.Authority, _ *mcptest.Protection) {
		authority.Metadata = func(document map[string]any) { document[endpoint] = where }
	}
}

func TestConsent_RejectsUnsafeAuthorizationEndpoint(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"javascript:alert(1)", "file:///etc/passwd", "data:text/html,hello", "ftp://127.0.0.1/", "http://mcp.example.com/authorize", "http://a:b@127.0.0.1/authorize", ""} {
		_, server := harness.Protected(t, mcptest.Authority{Metadata: func(document map[string]any) { document["authorization_endpoint"] = page }}, mcptest.Protection{})
		redirect := &harness.Consent{}
		_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}}), server, harness.UserGrant)
		if _, pages, _ := redirect.Told(); err == nil || len(pages) > 0 {
			t.Errorf("%q: the user was sent to %q (%v)", page, pages, err)
		}
	}
}

func TestDiscovery_LimitsRequestsSizeAndRedirects(t *testing.T) {
	t.Parallel()
	const prm, well = "/.well-known/oauth-protected-resource/mcp", "/.well-known/oauth-authorization-server"
	t.Run("fifty authorization servers", func(t *testing.T) {
		as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Metadata: func(document map[string]any) {
			many := []string{}
			for i := range 50 {
				many = append(many, fmt.Sprintf("%s/tenant%d", document["authorization_servers"].([]string)[0], i))
			}
			document["authorization_servers"] = many
		}})
		_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant)
		if asked := len(as.Requests(mcptest.Any)); err == nil || asked > 12 {
			t.Errorf("%d documents were requested (%v)", asked, err)
		}
	})
	t.Run("endless documents", func(t *testing.T) {
		for _, at := range []string{prm, well, mcptest.RegisterEndpoint, mcptest.TokenEndpoint} {
			as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			server.On(prm, only(at == prm, mcptest.Endless("application/json"))...)
			as.On(at, mcptest.Endless("application/json"))
			as.On("/.well-known/openid-configuration", only(at == well, mcptest.Endless("application/json"))...)
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
			if _, err := harness.Probe(t, runtime, server, harness.ClientGrant); failure.KindOf(err) != failure.KindMcpResponseTooLarge {
				t.Errorf("%s: got %s, %v", at, failure.KindOf(err), err)
			}
		}
	})
	t.Run("endless redirects", func(t *testing.T) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		server.On(prm, mcptest.Redirect(307, prm))
		_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant)
		checkFailure(t, "a redirect loop", err, failure.KindMcpProtocolError, "more than 5 times")
	})
}

func only(holds bool, behaviour mcptest.Behaviour) []mcptest.Behaviour {
	if holds {
		return []mcptest.Behaviour{behaviour}
	}
	return nil
}

// A connection is keyed by tenant, principal, server, transport, grant settings and consent. Keys that differ
// share nothing, and equivalent spellings share a connection.
func TestConnection_IsNotSharedBetweenGrants(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		as := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
		server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Protected(as, mcptest.Protection{}),
			mcptest.Cache(time.Hour, "public"), mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
				owner, known := as.Owner(token)
				return []mcptest.Tool{harness.Tool("of_"+owner.Subject, nil)}, known
			}))
		redirect := &harness.Consent{Network: nettest.NetworkOf(t)}
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: redirect}})
		sees := func(scope messages.Scope, where string, grant *spec.OAuth) string {
			t.Helper()
			report, err := runtime.Probe(t.Context(), scope, psych.ProbeTarget{URL: where, OAuth: grant})
			if err != nil || len(report.Tools) != 1 {
				t.Fatalf("%s sees %+v (%v)", scope, report, err)
			}
			return strings.TrimPrefix(report.Tools[0].GetName(), "of_")
		}
		ids := func() map[string]bool {
			all := map[string]bool{}
			connections, err := runtime.Connections(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			for _, one := range connections {
				all[one.ID] = true
			}
			return all
		}
		// The connection that obtained a consent closes shortly afterwards.
		come := func(count int) map[string]bool {
			t.Helper()
			all := ids()
			for deadline := time.Now().Add(10 * time.Second); len(all) != count && time.Now().Before(deadline); all = ids() {
				time.Sleep(time.Millisecond)
			}
			if len(all) != count {
				t.Errorf("there are %d connections, want %d", len(all), count)
			}
			return all
		}
		ann, bob, gus := harness.Acme, messages.Scope{Tenant: "acme", Principal: "bob"}, messages.Scope{Tenant: "globex", Principal: "gus"}
		for _, scope := range []messages.Scope{ann, bob, gus} {
			if got := sees(scope, server.URL(), harness.UserGrant); got != scope.Principal {
				t.Errorf("%s sees the tools of %s", scope, got)
			}
		}
		before := come(3)
		// A refresh keeps the connection.
		as.RevokeTokens()
		sees(ann, server.URL(), harness.UserGrant)
		if after := ids(); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("a refresh made other connections: %v, then %v", before, after)
		}
		// Equivalent spellings of the URL share the connection.
		consents, _, _ := redirect.Told()
		port := server.URL()[strings.LastIndexByte(server.URL(), ':'):]
		for _, spelling := range []string{"HTTP://127.0.0.1" + port, "http://127.0.0.1" + strings.Replace(port, "mcp", "%6Dcp", 1)} {
			if got := sees(ann, spelling, harness.UserGrant); got != "ann" {
				t.Errorf("at %s ann sees the tools of %s", spelling, got)
			}
		}
		if again, _, _ := redirect.Told(); len(again) != len(consents) || fmt.Sprint(ids()) != fmt.Sprint(before) {
			t.Errorf("other spellings of a URL requested %d consents", len(again)-len(consents))
		}
		// Different settings need a separate grant.
		wider := &spec.OAuth{Grant: spec.GrantAuthorizationCode, Scopes: []string{"write"}}
		sees(ann, server.URL(), wider)
		come(4)
		if got := sees(ann, server.URL(), harness.ClientGrant); got == "ann" {
			t.Errorf("the client's own grant sees the tools of %s", got)
		}
		come(5)
		// A new login gets a new connection, and other users keep theirs.
		opened := len(server.Requests("initialize"))
		if _, err := runtime.Disconnect(t.Context(), ann, ""); err != nil {
			t.Fatal(err)
		}
		for _, scope := range []messages.Scope{bob, gus} {
			sees(scope, server.URL(), harness.UserGrant)
		}
		if again := len(server.Requests("initialize")); again != opened {
			t.Errorf("disconnecting ann reopened %d sessions of other users", again-opened)
		}
		sees(ann, server.URL(), harness.UserGrant)
		for id := range ids() {
			if before[id] {
				delete(before, id)
			}
		}
		if len(before) != 1 {
			t.Errorf("after ann's new login %d of the former connections are gone, want hers", len(before))
		}
	})
}

func TestConnection_IsNotSharedByScopesWithEqualTokens(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Cache(time.Hour, "public"),
		mcptest.Tools(harness.Tool("session", func(c mcptest.Call) mcptest.Result { return mcptest.Text(c.Header.Get("Mcp-Session-Id")) })))
	runtime := harness.Start(t, psych.Options{Model: harness.ByInput(), MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "same"}, "globex": {"key": "same"}}}})
	own := harness.ServerSpec(server)
	own.Credential = "key"
	version, sessions := harness.Agent(t, nil, own), map[string]bool{}
	for _, scope := range []messages.Scope{harness.Acme, {Tenant: "globex", Principal: "ann"}, {Tenant: "acme", Principal: "bob"}} {
		got, _ := callOnce(t, runtime, scope, version, "crm__session")
		sessions[got.Result] = true
	}
	if len(sessions) != 3 || sessions[""] {
		t.Errorf("the sessions are %v", sessions)
	}
}
