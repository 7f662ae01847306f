package servers_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// An issuer's trailing slash does not affect where its metadata is found. It does distinguish two issuers,
// unless the Spec names the one to accept (RFC 8414 sections 3.1 and 3.3).
func TestDiscovery_TrailingSlashDistinguishesIssuers(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		path string
		// listed changes the issuer in the resource metadata. told changes the issuer in the authorization
		// server's metadata.
		listed, told func(string) string
		// accepted derives the Spec's issuer from the real one.
		accepted func(string) string
		refused  bool
	}{
		"neither has one":                                     {},
		"both have one":                                       {path: "/"},
		"a tenant's path, and both have one":                  {path: "/t/"},
		"a tenant's path, and neither has one":                {path: "/t"},
		"only the list has one":                               {listed: slashed, refused: true},
		"only the document has one":                           {told: slashed, refused: true},
		"a tenant's path, only the list":                      {path: "/t", listed: slashed, refused: true},
		"a tenant's path, only the document":                  {path: "/t", told: slashed, refused: true},
		"only the list, and the Spec names the issuer":        {listed: slashed, accepted: unslashed},
		"only the document, and the Spec names the issuer":    {told: slashed, accepted: slashed},
		"the Spec names another issuer":                       {accepted: func(issuer string) string { return issuer + "/other" }, refused: true},
		"another host in the document":                        {told: func(issuer string) string { return strings.Replace(issuer, "127.0.0.1", "localhost", 1) }, refused: true},
		"another path in the document":                        {told: func(issuer string) string { return issuer + "/t" }, refused: true},
		"an upper-case scheme in the list":                    {listed: func(issuer string) string { return strings.Replace(issuer, "http:", "HTTP:", 1) }, refused: true},
		"a document without an issuer":                        {told: func(string) string { return "" }, refused: true},
		"two slashes in the list":                             {listed: func(issuer string) string { return issuer + "//" }, refused: true},
		"a tenant's path with its slash dropped":              {path: "/t/", listed: unslashed, refused: true},
		"slash dropped, and the Spec names the real issuer":   {path: "/t/", listed: unslashed, accepted: unchanged},
		"slash dropped, and the Spec names the listed issuer": {path: "/t/", listed: unslashed, accepted: unslashed, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			listed, told := either(test.listed, unchanged), either(test.told, unchanged)
			as, server := harness.Protected(t, mcptest.Authority{Path: test.path, Metadata: func(document map[string]any) {
				document["issuer"] = told(document["issuer"].(string))
			}}, mcptest.Protection{Metadata: func(document map[string]any) {
				document["authorization_servers"] = []string{listed(document["authorization_servers"].([]string)[0])}
			}})
			grant := &spec.OAuth{}
			if test.accepted != nil {
				grant.Issuer = test.accepted(as.Issuer())
			}
			_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, grant)
			switch {
			case test.refused:
				checkFailure(t, name, err, failure.KindMcpProtocolError)
				if asked := as.Requests(mcptest.TokenEndpoint); len(asked) > 0 {
					t.Errorf("got %d token requests", len(asked))
				}
			case err != nil:
				t.Errorf("got %v", err)
			}
			for _, request := range as.Requests(mcptest.Any) {
				if strings.Contains(request.Path, "//") && name != "two slashes in the list" {
					t.Errorf("%s was requested", request.Path)
				}
			}
		})
	}
}

func unchanged(issuer string) string { return issuer }
func slashed(issuer string) string   { return issuer + "/" }
func unslashed(issuer string) string { return strings.TrimSuffix(issuer, "/") }

func either[T any](a, b func(T) T) func(T) T {
	if a != nil {
		return a
	}
	return b
}

// A mismatch error names both issuers. A callback's iss is compared with the issuer as the metadata spells it
// (RFC 9207).
func TestDiscovery_UsesIssuerFromServerMetadata(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Metadata: func(document map[string]any) {
		document["authorization_servers"] = []string{slashed(document["authorization_servers"].([]string)[0])}
	}})
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}})
	_, err := harness.Probe(t, runtime, server, harness.ClientGrant)
	checkFailure(t, "an issuer and its slash", err, failure.KindMcpProtocolError, `"`+as.Issuer()+`"`, `"`+as.Issuer()+`/"`)
	named := &spec.OAuth{Grant: spec.GrantAuthorizationCode, Issuer: as.Issuer()}
	report, err := harness.Probe(t, runtime, server, named)
	if err != nil || report.Grant == nil || report.Grant.Issuer != as.Issuer() {
		t.Errorf("the grant is %+v (%v)", report.Grant, err)
	}
	// The registration is stored under the metadata's issuer, so it does not depend on the spelling in the
	// resource metadata.
	if _, err := runtime.Disconnect(t.Context(), harness.Acme, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := harness.Probe(t, runtime, server, named); err != nil || len(as.Requests(mcptest.RegisterEndpoint)) != 1 {
		t.Errorf("%d clients were registered (%v)", len(as.Requests(mcptest.RegisterEndpoint)), err)
	}
}

// Resource metadata must describe the requested URL, or the whole origin if it is the root document (RFC 9728
// section 3.3). Unusable metadata never triggers the 2025-03-26 fallback for absent metadata.
func TestDiscovery_RejectsBadResourceMetadataWithoutFallback(t *testing.T) {
	t.Parallel()
	const root, own = "/.well-known/oauth-protected-resource", "/.well-known/oauth-protected-resource/mcp"
	for name, test := range map[string]struct {
		resource string
		// unnamed omits the metadata URL from the challenge.
		unnamed bool
		// own and root script the responses at the two well-known metadata URLs: the one for the server's path
		// and the one for its origin.
		own, root []mcptest.Behaviour
		kind      failure.Kind
		says      []string
	}{
		"the URL":                               {resource: "$URL"},
		"the URL, found without a challenge":    {resource: "$URL", unnamed: true},
		"the URL with an upper-case scheme":     {resource: "HTTP://$HOST/mcp"},
		"the origin, at the root alone":         {resource: "$ORIGIN", unnamed: true, own: []mcptest.Behaviour{mcptest.Status(404, "", "")}},
		"the origin with a slash, at the root":  {resource: "$ORIGIN/", unnamed: true, own: []mcptest.Behaviour{mcptest.Status(404, "", "")}},
		"the origin, at the path's location":    {resource: "$ORIGIN", unnamed: true, kind: failure.KindMcpProtocolError, says: []string{"$ORIGIN\"", "$URL\""}},
		"the origin, in a challenge":            {resource: "$ORIGIN", kind: failure.KindMcpProtocolError, says: []string{"$ORIGIN\"", "$URL\""}},
		"the URL and a slash":                   {resource: "$URL/", kind: failure.KindMcpProtocolError, says: []string{"$URL/\"", "$URL\""}},
		"the URL and a slash, unnamed":          {resource: "$URL/", unnamed: true, kind: failure.KindMcpProtocolError, says: []string{"$URL/\"", "$URL\""}},
		"another host":                          {resource: "https://mcp.example.com/mcp", kind: failure.KindMcpProtocolError, says: []string{"mcp.example.com", "$URL"}},
		"a document that returns 503":           {resource: "$URL", own: []mcptest.Behaviour{mcptest.Status(503, "text/html", "<p>busy")}, kind: failure.KindMcpServerUnreachable, says: []string{"503"}},
		"a document that returns 503, unnamed":  {resource: "$URL", unnamed: true, own: []mcptest.Behaviour{mcptest.Status(503, "", "")}, kind: failure.KindMcpServerUnreachable, says: []string{"503"}},
		"a document that is no JSON":            {resource: "$URL", own: []mcptest.Behaviour{mcptest.JSON(`{"resource":`)}, kind: failure.KindMcpProtocolError},
		"a document that is forbidden, unnamed": {resource: "$URL", unnamed: true, own: []mcptest.Behaviour{mcptest.Status(403, "", "")}, root: []mcptest.Behaviour{mcptest.Status(404, "", "")}, kind: failure.KindMcpProtocolError, says: []string{"403"}},
		"a document that is named and gone":     {resource: "$URL", own: []mcptest.Behaviour{mcptest.Status(404, "", "")}, kind: failure.KindMcpProtocolError, says: []string{"was not found"}},
		"an HTML page, unnamed":                 {resource: "$URL", unnamed: true, own: []mcptest.Behaviour{mcptest.Body("text/html", "<html>sign in</html>")}, kind: failure.KindMcpServerUnreachable},
		"a document without a resource":         {resource: "", kind: failure.KindMcpProtocolError, says: []string{"no resource field"}},
	} {
		t.Run(name, func(t *testing.T) {
			as := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
			var server *mcptest.Server
			fill := func(text string) string {
				return strings.NewReplacer("$URL", server.URL(), "$ORIGIN", server.Origin(), "$HOST", strings.TrimPrefix(server.Origin(), "http://")).Replace(text)
			}
			server = mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()), mcptest.Protected(as, mcptest.Protection{
				Metadata: func(document map[string]any) { document["resource"] = fill(test.resource) },
				Audience: anyAudience,
				Challenge: func(_ int, params map[string]string) {
					if test.unnamed {
						delete(params, "resource_metadata")
					}
				},
			}))
			server.On(own, test.own...)
			server.On(root, test.root...)
			_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant)
			if test.kind == "" {
				if err != nil {
					t.Fatalf("got %v", err)
				}
				if got := forms(as, "client_credentials"); len(got) == 0 || got[0].Get("resource") != fill(test.resource) {
					t.Errorf("the token was requested with %v", got)
				}
				return
			}
			var says []string
			for _, one := range test.says {
				says = append(says, fill(one))
			}
			checkFailure(t, name, err, test.kind, says...)
			if old := server.Requests("/.well-known/oauth-authorization-server"); len(old) > 0 || len(as.Requests(mcptest.Any)) > 0 {
				t.Errorf("discovery fell back to 2025-03-26")
			}
			for _, endpoint := range []string{mcptest.RegisterEndpoint, mcptest.TokenEndpoint, mcptest.AuthorizeEndpoint} {
				if asked := server.Requests(endpoint); len(asked) > 0 {
					t.Errorf("the MCP server's %s was requested", endpoint)
				}
			}
		})
	}
}

// A 2025-03-26 server publishes no resource metadata. Its own origin is its authorization server.
func TestDiscovery_FallsBackToOriginWithoutResourceMetadata(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{Within: true}, mcptest.Legacy("2025-03-26"))
	if _, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, harness.ClientGrant); err != nil {
		t.Errorf("got %v", err)
	}
	if got := forms(as, "client_credentials"); len(got) != 1 || got[0].Get("resource") != server.URL() {
		t.Errorf("the token was requested with %v", got)
	}
}

// The query and escapes in a server's URL are part of the resource identifier, unless the metadata omits the whole query.
func TestDiscovery_ResourceKeepsQueryAndEscapes(t *testing.T) {
	t.Parallel()
	as := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	var server *mcptest.Server
	odd := func() string { return server.URL() + "?region=eu%2Fwest&v=1" }
	for name, told := range map[string]func() string{
		"all of it":           odd,
		"without the query":   func() string { return server.URL() },
		"a part of the query": func() string { return server.URL() + "?v=1" },
		"another path":        func() string { return server.URL() + "/other" },
		"unescaped":           func() string { return server.URL() + "?region=eu/west&v=1" },
	} {
		server = mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()), mcptest.Protected(as, mcptest.Protection{
			Metadata: func(document map[string]any) { document["resource"] = told() }, Audience: anyAudience,
		}))
		as.Forget()
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		_, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: odd(), OAuth: harness.ClientGrant})
		got := forms(as, "client_credentials")
		if name == "all of it" || name == "without the query" {
			if len(got) == 0 || got[0].Get("resource") != told() {
				t.Errorf("%s: the token was requested with %v (%v)", name, got, err)
			}
			continue
		}
		checkFailure(t, name, err, failure.KindMcpProtocolError)
		if len(got) > 0 {
			t.Errorf("%s: the token was requested with %v", name, got)
		}
		if strings.Contains(fmt.Sprint(err), "region") {
			t.Errorf("%s: the error reveals the query: %v", name, err)
		}
	}
}

// An authorization server that violates MCP's requirements is rejected with an error that names the field.
// With an operator's override for that server, exactly the overridden values are sent.
func TestOverride_AllowsNoncompliantServer(t *testing.T) {
	t.Parallel()
	none, chosen := "", "api://crm"
	for name, test := range map[string]struct {
		authority mcptest.Authority
		override  func(issuer string) psych.AuthorizationOverride
		says      string
		resource  *string
	}{
		"PKCE is not advertised": {
			authority: mcptest.Authority{Metadata: func(document map[string]any) { delete(document, "code_challenge_methods_supported") }},
			override:  func(string) psych.AuthorizationOverride { return psych.AuthorizationOverride{AssumeS256: true} },
			says:      "code_challenge_methods_supported",
		},
		"only plain PKCE is advertised": {
			authority: mcptest.Authority{Metadata: func(document map[string]any) {
				document["code_challenge_methods_supported"] = []string{"plain"}
			}},
			override: func(string) psych.AuthorizationOverride { return psych.AuthorizationOverride{AssumeS256: true} },
			says:     "code_challenge_methods_supported",
		},
		"the issuer is a template": {
			authority: mcptest.Authority{Metadata: func(document map[string]any) {
				document["issuer"] = document["issuer"].(string) + "/{tenantid}/v2.0"
			}, WithoutIss: true},
			override: func(issuer string) psych.AuthorizationOverride { return psych.AuthorizationOverride{Issuer: issuer} },
			says:     "{tenantid}",
		},
		"a resource is refused": {
			authority: mcptest.Authority{Resource: func(resource string, _ []string) bool { return resource == "" }},
			override:  func(string) psych.AuthorizationOverride { return psych.AuthorizationOverride{Resource: &none} },
			says:      "invalid_target",
			resource:  &none,
		},
		"another resource is wanted": {
			authority: mcptest.Authority{Resource: func(resource string, _ []string) bool { return resource == chosen }},
			override:  func(string) psych.AuthorizationOverride { return psych.AuthorizationOverride{Resource: &chosen} },
			says:      "invalid_target",
			resource:  &chosen,
		},
	} {
		t.Run(name, func(t *testing.T) {
			as, server := harness.Protected(t, test.authority, mcptest.Protection{Audience: anyAudience})
			_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}}}), server, harness.UserGrant)
			if !strings.Contains(fmt.Sprint(err), test.says) {
				t.Errorf("without the override: %v does not say %q", err, test.says)
			}
			if exchanged := forms(as, "authorization_code"); len(exchanged) > 0 {
				t.Errorf("without the override: the token was requested with %v", exchanged)
			}
			as.Forget()
			logs, redirect := newLogBuffer(), &harness.Consent{}
			_, err = harness.Probe(t, harness.Start(t, psych.Options{Logger: logs.logger, MCP: &psych.MCP{
				Redirect: redirect, AuthorizationOverrides: map[string]psych.AuthorizationOverride{server.URL(): test.override(as.Issuer())},
			}}), server, harness.UserGrant)
			if err != nil {
				t.Errorf("with the override: %v", err)
			}
			if !strings.Contains(logs.text(), "using an authorization override") {
				t.Error("the override is not logged")
			}
			_, pages, _ := redirect.Told()
			exchanged := forms(as, "authorization_code")
			if len(pages) == 0 || len(exchanged) == 0 {
				t.Fatalf("with the override: %d pages were shown and %d codes exchanged (%v)", len(pages), len(exchanged), err)
			}
			want := []string{server.URL()}
			if test.resource != nil {
				want = []string{*test.resource}
			}
			if want[0] == "" {
				want = nil
			}
			page, err := url.Parse(pages[0])
			if err != nil || fmt.Sprint(page.Query()["resource"]) != fmt.Sprint(want) || fmt.Sprint(exchanged[0]["resource"]) != fmt.Sprint(want) {
				t.Errorf("the resources were %v and %v, want %v", page.Query()["resource"], exchanged[0]["resource"], want)
			}
		})
	}
}
