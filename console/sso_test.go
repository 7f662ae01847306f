package console_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/console"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// serveWithSSO serves a configuration at address until the test ends. oidc is the value of http.oidc. The Spec "sales" comes from
// a file, and has a skill and a server that needs the user's consent.
func serveWithSSO(t *testing.T, address, oidc string) {
	t.Helper()
	crm := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "drop", Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("dropped") }},
	), mcptest.Protected(mcptest.NewAuthorizationServer(t, mcptest.Authority{}), mcptest.Protection{}))
	directory := t.TempDir()
	testfail.On(t, os.Mkdir(filepath.Join(directory, "greet"), 0o700))
	for name, text := range map[string]string{
		"runtime.yaml": fmt.Sprintf("store: sqlite:runs.db\nspecs: sales.yaml\negress: {allow_http: true, allow_cidrs: [127.0.0.1/32]}\n"+
			"model: {base_url: %q}\nhttp: {listen: %q, public_url: %q, oidc: %s}\n", harness.ServeModel(t, &fixture{}), address, "http://"+address, oidc),
		"sales.yaml": fmt.Sprintf("name: sales\nmodel: gpt-5\nskills: [greet]\n"+
			"mcp_servers: [{name: crm, url: %q, oauth: {grant: authorization_code}}]\n", crm.URL()),
		"greet/SKILL.md": "---\nname: greet\ndescription: Greets a customer.\n---\nSay hello.\n",
	} {
		testfail.On(t, os.WriteFile(filepath.Join(directory, name), []byte(text), 0o600))
	}
	harness.Serve(t, filepath.Join(directory, "runtime.yaml"), address)
}

func TestSSO_SignsInRenewsAndSignsOut(t *testing.T) {
	testenv.Essential(t)
	browser := useBrowser(t)
	provider := oidcprovider.Start(t, time.Hour)

	t.Run("access token", func(t *testing.T) {
		address := testenv.LoopbackAddress(t)
		url := "http://" + address + console.Path
		client := provider.RegisterPage(url)
		serveWithSSO(t, address, fmt.Sprintf("{issuer: %q, audiences: ['urn:psych'], client_id: %q, scopes: [read], approver: approver, "+
			"console: {parameters: {resource: 'urn:psych', prompt: consent}}}", provider.Origin(), client))
		page := browser.Open(t, drive.Look{})
		given := object{"url": url, "issuer": provider.Origin(), "screenshots": *screenshots}
		scenario(t, page, "sso.js", "openSignIn", given, nil)
		checkAccessible(t, page)
		for _, step := range []string{"consentWhileSessionEnds", "changeRoles", "renewAndSignOut"} {
			scenario(t, page, "sso.js", step, given, nil)
		}
		var used []string
		for _, request := range provider.TokenRequests()[client] {
			if request.Refresh != "" && slices.Contains(used, request.Refresh) {
				t.Error("a refresh token was used twice")
			}
			used = append(used, request.Refresh)
		}
	})

	t.Run("ID token", func(t *testing.T) {
		address := testenv.LoopbackAddress(t)
		url := "http://" + address + console.Path
		serveWithSSO(t, address, fmt.Sprintf("{issuer: %q, fixed_tenant: acme, require: {}, audiences: [%[2]q], client_id: %[2]q, admin: approver, operator: approver, approver: approver, "+
			"console: {id_token: true, parameters: {prompt: consent}}}", provider.Origin(), provider.RegisterPage(url)))
		page := browser.Open(t, drive.Look{})
		scenario(t, page, "sso.js", "useIDToken", object{"url": url}, nil)
		scenario(t, page, "drafts.js", "editSpecOfFile", object{"screenshots": *screenshots}, nil)
	})

	t.Run("wrong audience", func(t *testing.T) {
		address := testenv.LoopbackAddress(t)
		url := "http://" + address + console.Path
		serveWithSSO(t, address, fmt.Sprintf("{issuer: %q, audiences: ['urn:psych'], client_id: %q, console: {scopes: [read], parameters: {resource: 'urn:other'}}}",
			provider.Origin(), provider.RegisterPage(url)))
		given := object{"url": url, "issuer": provider.Origin(), "screenshots": *screenshots}
		scenario(t, browser.Open(t, drive.Look{Width: 375}), "sso.js", "explainFailures", given, nil)
	})
}

func TestPagesWithSSO_AllowOnlyTheProvidersOrigins(t *testing.T) {
	pages, err := console.PagesWithSSO(console.SSO{Issuer: "https://ID.example.com:443/realms/staff", ClientID: "psych", Origins: []string{"https://login.example.com/"}})
	testfail.On(t, err)
	response := httptest.NewRecorder()
	pages.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, console.Path, nil))
	if policy := response.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "; connect-src 'self' https://id.example.com https://login.example.com;") {
		t.Errorf("the policy is %s", policy)
	}
	for _, issuer := range []string{"", "id.example.com", "http://id.example.com", "https://*.example.com", "https://id.example.com;sandbox"} {
		if _, err := console.PagesWithSSO(console.SSO{Issuer: issuer, ClientID: "psych"}); err == nil {
			t.Errorf("the issuer %q was accepted", issuer)
		}
	}
}
