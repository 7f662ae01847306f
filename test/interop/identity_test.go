package interop_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestIdentity_EachUserGetsTheirOwnOrders(t *testing.T) {
	t.Parallel()
	for name, startShop := range map[string]func(*testing.T, string) string{"FastMCP": pythonShop, "go-sdk": goShop} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newShopDeployment(t)
			url := startShop(t, d.origin())
			d.write("support.yaml", shopSpec("support", url))
			stop := d.serve()
			var users sync.WaitGroup
			for _, scope := range shoppers() {
				users.Go(func() {
					if got := d.run(scope.String()); !strings.Contains(got.Get("text").Str, ordersOf(scope)) {
						t.Errorf("the Run of %s: %s", scope, got.Raw)
					}
				})
				users.Go(func() {
					if got := d.callGateway(scope.String()); got.Get("result.content.0.text").Str != ordersOf(scope) {
						t.Errorf("the gateway call of %s: %s", scope, got.Raw)
					}
				})
			}
			users.Wait()
			if got := d.run("initech/user0"); strings.Contains(got.Raw, "orders of") || got.Get("text").Str == "none" {
				t.Errorf("another tenant was served: %s", got.Raw)
			}

			// The server's audience is its exact URL.
			stop()
			d.write("support.yaml", shopSpec("support", url+"?other"))
			d.serve()
			if got := d.run("acme/user0"); !strings.Contains(got.Get("error.message").Str, "rejected the credential") {
				t.Errorf("a token for another URL: %s", got.Raw)
			}
		})
	}
}

func TestIdentity_SurvivesEachStepOfAKeyRotation(t *testing.T) {
	t.Parallel()
	d := newShopDeployment(t)
	d.write("support.yaml", shopSpec("support", goShop(t, d.origin())))
	for _, step := range []struct {
		keys      string
		published int64
	}{
		{"token_key: old, former_token_keys: [weak]", 1},
		{"token_key: old, former_token_keys: [new]", 2},
		{"token_key: new, former_token_keys: [old]", 2},
		{"token_key: new", 1},
	} {
		d.configure(step.keys)
		stop := d.serve()
		if got := d.request(http.StatusOK, "", "GET /.well-known/jwks.json", ""); got.Get("keys.#").Int() != step.published {
			t.Errorf("%s publishes %s", step.keys, got.Raw)
		}
		if got := d.run("acme/user0"); !strings.Contains(got.Get("text").Str, "orders of user0 at acme") {
			t.Errorf("%s: %s", step.keys, got.Raw)
		}
		stop()
	}
}

func TestIdentity_VerifierNeedsOnlyTheDiscoveryDocument(t *testing.T) {
	t.Parallel()
	d := newShopDeployment(t)
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "my_orders", Annotations: `{"readOnlyHint":true}`}))
	d.write("support.yaml", shopSpec("support", shop.URL()))
	d.serve()
	d.callGateway("acme/user0")
	issuer, err := oidc.NewProvider(t.Context(), d.origin())
	must(t, err)
	token, err := issuer.Verifier(&oidc.Config{ClientID: shop.URL()}).Verify(t.Context(), shop.Requests("tools/call")[0].Token())
	if err != nil || token.Subject != "acme/user0" {
		t.Errorf("got %+v, %v", token, err)
	}
}

func TestIdentity_CheckSaysWhatToSet(t *testing.T) {
	t.Parallel()
	d := newShopDeployment(t)
	d.write("support.yaml", shopSpec("support", "https://tools.example/mcp"))
	for configuration, want := range map[string]string{
		"secrets: {file: secrets.yaml, token_key: old}":                                        "http.public_url",
		"identity_issuer: https://a.example":                                                   "secrets.token_key",
		"identity_issuer: https://a.example\nsecrets: {file: secrets.yaml, token_key: weak}":   "at least 32 bytes",
		"identity_issuer: https://a.example\nsecrets: {file: secrets.yaml, token_key: absent}": "not found",
		"identity_issuer: https://a.example\nsecrets: {file: secrets.yaml, token_key: old}":    "",
	} {
		d.write("runtime.yaml", configuration)
		check := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "check", d.path("support.yaml"), "--config", d.path("runtime.yaml"))
		got, err := check.CombinedOutput()
		hasConflict := check.ProcessState.ExitCode() == 1
		if !strings.Contains(string(got), want) || (want == "") != (err == nil) || (want != "") != hasConflict {
			t.Errorf("%s: got %q and %v, want %q", configuration, got, err, want)
		}
	}

	// A weak key is not published.
	d.configure("token_key: weak")
	d.write("support.yaml", "{name: support, model: m}")
	d.serve()
	d.request(http.StatusNotFound, "", "GET /.well-known/jwks.json", "")
	d.request(http.StatusNotFound, "", "GET /.well-known/openid-configuration", "")
}

func TestIdentity_NeedsTheOperatorsPermission(t *testing.T) {
	t.Parallel()
	d := newShopDeployment(t)
	shop := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
	d.write("support.yaml", "{name: support, model: m}")
	d.serve()
	const admin, operator = "acme/admin", "ops/root"
	create := []string{"If-None-Match", "*"}
	wantDenial := func(token, route, body, want string, headers ...string) {
		t.Helper()
		if got := d.request(http.StatusForbidden, token, route, body, headers...); !strings.Contains(got.Get("error.message").Str, want) {
			t.Errorf("%s: got %s, want %q", route, got.Raw, want)
		}
	}
	draft := func(definition, more string) string {
		return fmt.Sprintf(`{"definition":%s,"input":%q,"wait":true%s}`, definition, harness.Script([]string{"shop__whoami {}"}), more)
	}
	direct := shopSpec("desk", shop.URL())
	nested := `{"name":"desk","model":"m","agents":[{"name":"helper","description":"Helps.","spec":` + shopSpec("helper", shop.URL()) + `}]}`
	for _, definition := range []string{direct, nested} {
		wantDenial(admin, "PUT /v1/specs/desk", definition, "identity_urls", create...)
		wantDenial(admin, "POST /v1/specs/desk/drafts", draft(definition, ""), "identity_urls")
		wantDenial(operator, "POST /v1/specs/desk/drafts?tenant=acme", draft(definition, ""), `"grants": ["`+shop.URL()+`"]`)
	}
	if sent := shop.Requests(""); len(sent) > 0 {
		t.Errorf("the server got %d requests without permission", len(sent))
	}

	d.request(http.StatusOK, operator, "POST /v1/specs/desk/drafts?tenant=acme", draft(direct, `,"grants":["`+shop.URL()+`"]`))
	if calls := shop.Requests("tools/call"); len(calls) != 1 || claimsOf(calls[0].Token()).Get("sub").Str != operator {
		t.Errorf("the operator's draft made the calls %v", calls)
	}
	policy := fmt.Sprintf(`{"identity_urls":[%[1]q],"servers":{"shop":%[1]q,"other":"%[1]s/other"}}`, shop.URL())
	d.request(http.StatusCreated, operator, "PUT /v1/tenants/acme", policy, create...)
	unlisted := strings.Replace(shopSpec("desk", shop.URL()+"/other"), `"shop"`, `"other"`, 1)
	wantDenial(admin, "PUT /v1/specs/desk", unlisted, "identity_urls", create...)
	d.request(http.StatusCreated, admin, "PUT /v1/specs/desk", direct, create...)
}

func claimsOf(token string) gjson.Result {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	decoded, _ := base64.RawURLEncoding.DecodeString(encoded)
	return gjson.ParseBytes(decoded)
}

func identityOptions(keys ...string) psych.Options {
	options := psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), MCP: &psych.MCP{IdentityIssuer: "https://agents.example"}}
	for _, key := range keys {
		options.SecretKeys = append(options.SecretKeys, secret.NewText(key))
	}
	return options
}

// runTool starts a Run that calls one tool of the server "shop", and returns the Run's answer.
func runTool(t testing.TB, runtime *psych.Runtime, scope psych.Scope, version spec.Version, tool string) string {
	t.Helper()
	run, err := runtime.Start(t.Context(), scope, version, harness.Script([]string{"shop__" + tool + " {}"}))
	if err != nil {
		t.Error(err)
		return ""
	}
	transcript := harness.Follow(t, run)
	if transcript.End.Error != nil {
		t.Errorf("the Run of %s failed: %+v", scope, transcript.End.Error)
	}
	return transcript.End.Text
}

func TestIdentity_IsRenewedInOneSessionAndRedacted(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		echo := harness.Tool("echo", func(call mcptest.Call) mcptest.Result { return mcptest.Text("got " + call.Token) })
		shop := mcptest.NewServer(t, mcptest.Tools(echo), mcptest.Legacy("2025-11-25"))
		runtime := harness.Start(t, identityOptions(oldTokenKey))
		version := harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL(), Identity: true, Headers: map[string]spec.HeaderValue{"X-Shop": {Value: "1"}}})
		for range 4 {
			if got := runTool(t, runtime, acme, version, "echo"); !strings.Contains(got, "got ") || strings.Contains(got, "eyJ") {
				t.Errorf("the model read %q", got)
			}
			time.Sleep(6 * time.Minute)
		}
		sent := map[string]bool{}
		for _, call := range shop.Requests("tools/call") {
			sent[call.Token()] = true
		}
		for _, request := range shop.Requests("") {
			if claims := claimsOf(request.Token()); claims.Get("exp").Int() <= request.At.Unix() || claims.Get("aud").Str != shop.URL() {
				t.Errorf("%s at %v has the claims %s", request.Method, request.At, claims.Raw)
			}
		}
		if sessions := len(shop.Requests("initialize")); sessions != 1 || len(sent) != 4 {
			t.Errorf("got %d tokens in %d sessions, want 4 in 1", len(sent), sessions)
		}

		// Even an authenticator that trusts the token cannot make the API accept it.
		token := shop.Requests("tools/call")[0].Token()
		if caller, err := runtime.Authenticator(access.Known{token: {Scope: acme}}).Authenticate(t.Context(), token); err == nil {
			t.Errorf("the token authenticates %+v", caller)
		}

		// A Spec without identity does not share the connection.
		runTool(t, runtime, acme, harness.Agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}), "echo")
		if calls := shop.Requests("tools/call"); len(calls) != 5 || calls[4].Token() != "" {
			t.Errorf("got %d calls, or the last one has a token", len(calls))
		}
	})
}

func TestIdentity_IsNeverOmitted(t *testing.T) {
	t.Parallel()
	shop := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
	server := spec.Server{Name: "shop", URL: shop.URL(), Identity: true}
	runtime := harness.Start(t, identityOptions())
	_, startErr := runtime.Start(t.Context(), acme, harness.Agent(t, nil, server), "go")
	_, probeErr := runtime.Probe(t.Context(), acme, psych.ProbeTarget{URL: shop.URL(), Settings: &server})
	_, keysErr := runtime.IdentityKeys()
	for _, err := range []error{startErr, probeErr, keysErr} {
		if failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), "Options.SecretKeys") {
			t.Errorf("got %v, want the missing option", err)
		}
	}
	if sent := shop.Requests(""); len(sent) > 0 {
		t.Errorf("the server got %d requests", len(sent))
	}
	for _, invalid := range []spec.Server{
		{Name: "a", URL: shop.URL(), Identity: true, Credential: "key"},
		{Name: "a", URL: shop.URL(), Identity: true, OAuth: &spec.OAuth{}},
		{Name: "a", URL: shop.URL(), Identity: true, Headers: map[string]spec.HeaderValue{"authorization": {Credential: "key"}}},
		{Name: "a", URL: shop.URL(), Identity: true, Transport: "a2a"},
		{Name: "a", Launcher: "local", Identity: true},
	} {
		if _, err := spec.New(spec.Spec{Name: "agent", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{invalid}}); err == nil {
			t.Errorf("accepted %+v", invalid)
		}
	}
}
