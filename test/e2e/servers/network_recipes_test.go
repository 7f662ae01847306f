package servers_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// vendorHeaders lists the headers that each vendor expects, with the secrets of a vault.
var vendorHeaders = map[string]map[string]string{
	"github":     {"Authorization": "Bearer acme:github-token", "X-MCP-Toolsets": "repos,issues", "X-MCP-Readonly": "true"},
	"atlassian":  {"Authorization": "Basic acme:atlassian-token"},
	"stripe":     {"Authorization": "Bearer acme:stripe-key"},
	"linear":     {"Authorization": "Bearer acme:linear-key"},
	"context7":   {"CONTEXT7_API_KEY": "acme:context7-key", "Authorization": ""},
	"cloudflare": {"CF-Access-Client-Id": "acme:access-id", "CF-Access-Client-Secret": "acme:access-secret"},
}

// vendorMetadata changes an authorization server's metadata to resemble a vendor's.
var vendorMetadata = map[string]func(map[string]any){
	"microsoft": func(document map[string]any) {
		document["issuer"] = document["issuer"].(string) + "/{tenantid}/v2.0"
		document["scopes_supported"] = []string{"offline_access"}
		delete(document, "code_challenge_methods_supported")
	},
	"hubspot": func(document map[string]any) {
		document["token_endpoint_auth_methods_supported"] = []string{"client_secret_post"}
	},
}

func TestRecipes_ConnectToLocalServers(t *testing.T) {
	t.Parallel()
	var recipes []spec.Server
	var settings config.Config
	for _, block := range harness.Fenced(harness.ReadFile(t, "docs/guides/vendors.md"), "yaml") {
		var err error
		if !strings.HasPrefix(block, "name:") {
			if settings, err = config.Parse("vendors.md", []byte(block)); err != nil {
				t.Fatal(err)
			}
			continue
		}
		vendors, err := spec.Parse("vendors.md", []byte(block))
		if err != nil {
			t.Fatal(err)
		}
		recipes = append(recipes, vendors.Spec().MCPServers...)
	}
	if len(recipes) < len(vendorHeaders) {
		t.Fatal("recipes are missing")
	}
	for _, recipe := range recipes {
		t.Run(recipe.Name, func(t *testing.T) {
			t.Parallel()
			if recipe.OAuth != nil {
				checkOAuthRecipe(t, recipe, psych.AuthorizationOverride(settings.Authorization[recipe.URL]))
				return
			}
			server := newServer(t)
			recipe.URL = server.URL()
			call(t, networkStart(t, &vault{}), "acme", recipe)
			for name, want := range vendorHeaders[recipe.Name] {
				if got := lastCall(server).Header.Get(name); got != want {
					t.Errorf("%s = %q, want %q", name, got, want)
				}
			}
		})
	}
}

func checkOAuthRecipe(t *testing.T, recipe spec.Server, override psych.AuthorizationOverride) {
	t.Helper()
	consent := &harness.Consent{URI: "http://localhost:8976/callback"}
	client := mcptest.Client{ID: "YOUR_CLIENT_ID", Secret: "acme:" + recipe.OAuth.ClientSecretCredential, RedirectURIs: recipe.OAuth.RedirectURIs}
	if recipe.Name == "hubspot" {
		client.Method = "client_secret_post"
	}
	authority := mcptest.Authority{Clients: []mcptest.Client{client}, Metadata: vendorMetadata[recipe.Name]}
	as, server := harness.Protected(t, authority, mcptest.Protection{Metadata: func(document map[string]any) {
		if recipe.Name == "salesforce" { // it names itself as the issuer
			document["authorization_servers"] = []any{document["resource"]}
		}
	}})
	for field, local := range map[*string]string{
		&recipe.URL: server.URL(), &recipe.OAuth.Issuer: as.Issuer(), &override.Issuer: as.Issuer(),
		&override.AuthorizationEndpoint: as.Origin() + mcptest.AuthorizeEndpoint, &override.TokenEndpoint: as.Origin() + mcptest.TokenEndpoint,
	} {
		if *field != "" {
			*field = local
		}
	}
	call(t, harness.Start(t, psych.Options{Model: harness.ByInput(), MCP: &psych.MCP{
		Secrets: &vault{}, Redirect: consent, AuthorizationOverrides: map[string]psych.AuthorizationOverride{recipe.URL: override},
	}}), "acme", recipe)
	_, pages, _ := consent.Told()
	if recipe.Name == "microsoft" && strings.Contains(pages[0], "prompt=") {
		t.Errorf("the authorization URL has a prompt: %s", pages[0])
	}
	if strings.Contains(pages[0], "access_type=offline") != (recipe.Name == "bigquery") {
		t.Errorf("authorization URL = %s", pages[0])
	}
}
