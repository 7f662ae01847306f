package servers_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestHeaders_AreSentWithEveryRequest(t *testing.T) {
	t.Parallel()
	for era, options := range harness.Eras {
		t.Run(era, func(t *testing.T) {
			t.Parallel()
			server := newServer(t, options...)
			runtime, target := networkStart(t, &vault{}), withHeaders(server)
			target.Credential, target.CredentialHeader = "key", "X-API-Key"
			call(t, runtime, "acme", target)
			if err := runtime.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, r := range server.Requests(mcptest.Any) {
				got := fmt.Sprint(r.Header["X-Api-Key"], r.Header["X-App-Key"], r.Header["User-Agent"], r.Header["Authorization"])
				if got != "[acme:key] [acme:app] [support/1] []" {
					t.Errorf("%s %s: headers = %s", r.HTTPMethod, r.Method, got)
				}
			}
		})
	}
}

func TestHeaders_ArePartOfThePoolKey(t *testing.T) {
	t.Parallel()
	server, secrets := newServer(t, mcptest.Legacy(mcptest.Version20251125)), &vault{}
	runtime, target := networkStart(t, secrets), withHeaders(server)
	for i, change := range []func(){
		func() {},
		func() { secrets.set("acme", "app", "rotated") },
		func() { target.Credential = "key" },
		func() { target.CredentialScheme = new("") },
		func() { target.CredentialHeader = "X-Key" },
		func() { target.Headers["user-agent"] = spec.HeaderValue{Value: "support/2"} },
		func() { secrets.set("acme", "key", "rotated") },
	} {
		change()
		call(t, runtime, "acme", target)
		call(t, runtime, "acme", target)
		if sessions := len(server.Requests("initialize")); sessions != i+1 {
			t.Fatalf("%d sessions after change %d", sessions, i)
		}
	}
}

func TestHeaders_SecretsObeyPolicy(t *testing.T) {
	t.Parallel()
	server := newServer(t, mcptest.TLS())
	runtime, target := networkStart(t, &vault{}), withHeaders(server)
	target.ClientCertificate, target.ClientKey = "certificate", "key"
	for _, name := range []string{"app", "certificate", "key"} {
		for _, tenant := range []psych.Tenant{
			{Credentials: map[string][]string{name: {server.URL() + "/other"}}}, {ModelCredentials: map[string]string{"default": name}},
		} {
			if err := runtime.SetTenants(map[string]psych.Tenant{"acme": tenant}); err != nil {
				t.Fatal(err)
			}
			if err := probe(t, runtime, target); failure.KindOf(err) != failure.KindAccessDenied || len(server.Requests(mcptest.Any)) > 0 {
				t.Errorf("%s: error = %v", name, err)
			}
		}
	}
}

func TestHeaders_SecretsAreRedacted(t *testing.T) {
	t.Parallel()
	for era, options := range harness.Eras {
		server, secrets := newServer(t, options...), &vault{}
		server.On("tools/list", mcptest.Error(-32000, "bad key hidden/1", `{"got":"Token hidden\/1"}`))
		runtime := networkStart(t, secrets)
		for value, want := range map[string]string{"Token hidden/1": "bad key [redacted]", "hidden\n": "line break"} {
			secrets.set("acme", "app", value)
			if got := fmt.Sprint(probe(t, runtime, withHeaders(server))); strings.Contains(got, "hidden") || !strings.Contains(got, want) {
				t.Errorf("%s: error = %s", era, got)
			}
		}
	}
}

func TestHeaders_SecretsAreRedactedFromOAuthErrors(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Within: true})
	server.On(mcptest.TokenEndpoint, mcptest.Status(400, "application/json", `{"error":"invalid_request","error_description":"bad key acme:app"}`))
	target := withHeaders(server)
	target.OAuth = harness.ClientGrant
	if got := fmt.Sprint(probe(t, networkStart(t, &vault{}), target)); strings.Contains(got, "acme:app") || !strings.Contains(got, "invalid_request") {
		t.Errorf("error = %s", got)
	}
}

func TestHeaders_OAuthGrantSurvivesRefreshAndRotation(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Legacy(mcptest.Version20251125))
	secrets := &vault{}
	runtime, target := networkStart(t, secrets), withHeaders(server)
	target.OAuth = harness.UserGrant
	for _, value := range []string{"first", "second", "first"} {
		secrets.set("acme", "app", value)
		token := call(t, runtime, "acme", target)
		session := lastCall(server).Session()
		as.RevokeTokens()
		if call(t, runtime, "acme", target) == token || lastCall(server).Session() != session || lastCall(server).Header.Get("X-App-Key") != value {
			t.Errorf("%s: after a refresh, headers = %v", value, lastCall(server).Header)
		}
	}
	if consents := len(as.Requests(mcptest.AuthorizeEndpoint)); consents != 1 || as.Reused() > 0 {
		t.Errorf("%d consents, %d reused refresh tokens", consents, as.Reused())
	}
	for want, requests := range map[bool][]mcptest.Request{true: server.Requests(mcptest.Any), false: as.Requests(mcptest.Any)} {
		for _, r := range requests {
			if (r.Header.Get("X-App-Key") != "") != want {
				t.Errorf("%s: header sent = %t", r.Path, !want)
			}
		}
	}
}

func TestCookies_KeepEachSessionOnItsBackend(t *testing.T) {
	t.Parallel()
	for _, era := range []mcptest.Option{mcptest.Legacy(mcptest.Version20251125), mcptest.HTTPSSE()} {
		backends := []*mcptest.Server{newServer(t, era), newServer(t, era), newServer(t, era)}
		var assigned atomic.Int64
		balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var backend int64
			if _, err := fmt.Sscanf(r.Header.Get("Cookie"), "route=%d", &backend); err != nil {
				backend = assigned.Add(1) % 3
				w.Header().Set("Set-Cookie", fmt.Sprint("route=", backend))
			}
			to, _ := url.Parse(backends[backend].Origin())
			body, _ := io.ReadAll(r.Body) // net/http closes the body if the response starts before the proxy has read its end
			r.Body = io.NopCloser(bytes.NewReader(body))
			(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) { p.SetURL(to) }}).ServeHTTP(w, r)
		}))
		t.Cleanup(balancer.Close)
		runtime, target := networkStart(t, &vault{}), harness.ServerSpec(backends[0])
		target.URL = strings.Replace(target.URL, backends[0].Origin(), balancer.URL, 1)
		for _, tenant := range []string{"a", "b", "c", "a"} {
			call(t, runtime, tenant, target)
		}
		if assigned.Load() != 3 {
			t.Errorf("%d requests had no cookie, want one per tenant", assigned.Load())
		}
	}
}

func TestCookies_AreStoredFromCallsAndRedirects(t *testing.T) {
	t.Parallel()
	server := newServer(t)
	server.On("tools/call",
		mcptest.Header("Set-Cookie", "a=1").Then(mcptest.Ordinary()).Times(1),
		mcptest.Header("Set-Cookie", "b=2").Then(mcptest.Redirect(307, server.URL())).Times(1))
	runtime, target := networkStart(t, &vault{}), harness.ServerSpec(server)
	target.Headers = map[string]spec.HeaderValue{"Cookie": {Value: "own=0"}}
	call(t, runtime, "acme", target)
	call(t, runtime, "acme", target)
	if got := fmt.Sprint(lastCall(server).Header["Cookie"]); got != "[own=0; a=1; b=2]" {
		t.Errorf("cookies = %s", got)
	}
}
