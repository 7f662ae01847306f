package tenants_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestTenantAdmin_CannotRenameALentServer(t *testing.T) {
	t.Parallel()
	const denied = failure.KindAccessDenied
	const shared = "https://shared.example/mcp"
	const bound = "https://bound.example/mcp"
	const own = "https://own.example/mcp"
	const listed = "https://listed.example/mcp"
	policy := fmt.Sprintf("launchers: [files]\nidentity_urls: [%q]\ncredentials: {\"*\": [%q, %q, %q]}\n", listed, shared, bound, own)
	root := harness.Start(t, psych.Options{
		AdminStore: harness.NewStore(t),
		SecretKeys: secretKeys,
		MCP:        &psych.MCP{IdentityIssuer: "https://runtime.example"},
		Launchers:  map[string]launcher.Config{"files": {Command: []string{"files-server"}}},
	}).Admin()
	client := root.As(tenantAdmin)
	_, err := root.PutTenant(t.Context(), "acme", []byte(policy), "")
	check(t, err)
	platform := harness.Agent(t, func(s *spec.Spec) { s.Name = "platform" }, spec.Server{Name: "crm", URL: shared, Credential: "lent"})
	_, err = root.PutSpec(t.Context(), admin.Platform, platform, "")
	check(t, err)
	store := func(by admin.Client, principal, name string) {
		_, err := by.PutSecret(t.Context(), psych.Scope{Tenant: "acme", Principal: principal}, name, secret.NewText("value"), "")
		check(t, err)
	}
	store(root, "", "lent")
	store(client, "", "own")
	store(root, "", "both")
	store(client, "bob", "both")

	withServer := func(server spec.Server) []spec.Version {
		return atEachDepth(t, func(s *spec.Spec) { s.MCPServers = []spec.Server{server} })
	}
	for what, c := range map[string]struct {
		server spec.Server
		want   failure.Kind
	}{
		"the shared Spec's alias":          {spec.Server{Name: "crm", URL: shared, Credential: "lent"}, ""},
		"another alias":                    {spec.Server{Name: "other", URL: shared, Credential: "lent"}, denied},
		"another server's alias":           {spec.Server{Name: "crm", URL: bound, Credential: "lent"}, denied},
		"a name that the admin stores too": {spec.Server{Name: "other", URL: bound, Credential: "both"}, denied},
		"the admin's own secret":           {spec.Server{Name: "other", URL: own, Credential: "own"}, ""},
		"no secret":                        {spec.Server{Name: "other", URL: shared}, ""},
		"a launcher":                       {spec.Server{Name: "other", Launcher: "files"}, denied},
		"the users' identity":              {spec.Server{Name: "other", URL: listed, Identity: true}, denied},
	} {
		wantPublished(t, client, what, c.want, withServer(c.server))
	}

	// Otherwise the admin could reserve the alias first.
	for address, want := range map[string]failure.Kind{bound: denied, listed: denied, "stdio:files": denied, "https://public.example": ""} {
		_, err := client.PutTenant(t.Context(), "acme", fmt.Appendf(nil, "%sservers: {other: %q}", policy, address), admin.AnyETag)
		if failure.KindOf(err) != want {
			t.Errorf("reserving %s: got %v, want kind %q", address, err, want)
		}
		_, err = root.PutTenant(t.Context(), "acme", []byte(policy), admin.AnyETag)
		check(t, err)
	}

	lent := withServer(spec.Server{Name: "other", URL: bound, Credential: "lent"})
	wantPublished(t, root, "by an operator", "", lent)
	reserving := fmt.Sprintf("%sservers: {other: %q}\n", policy, bound)
	_, err = root.PutTenant(t.Context(), "acme", []byte(reserving), admin.AnyETag)
	check(t, err)
	wantPublished(t, client, "once reserved", "", lent)
	_, err = client.PutTenant(t.Context(), "acme", []byte(reserving+"specs: [support]"), admin.AnyETag)
	check(t, err)
}

func TestTenantAdmin_CannotStartASubAgentWhoseNameBecameExempt(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	definition := func(name string) string {
		return fmt.Sprintf(`{"name":%q,"model":"m","agents":[{"name":"researcher","description":"d","spec":{"model":"m"}}]}`, name)
	}
	n.want(201, "admin", "PUT /v1/specs/own", definition("own"))
	n.want(201, "root", "PUT /v1/specs/given?tenant=acme", definition("given"))
	n.want(202, "owner", "POST /v1/runs", `{"spec":"own","input":"hello"}`)

	check(t, n.runtime.Reload(nil, approval.Rules{Never: []string{"researcher"}}, harness.Loopback))
	wantText(t, n.want(403, "owner", "POST /v1/runs", `{"spec":"own","input":"hello"}`), `exempt a tool named "researcher"`)
	n.want(202, "owner", "POST /v1/runs", `{"spec":"given","input":"hello"}`)
}

func TestTenantAdmin_GainsNothingFromALaterExemption(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.want(201, "admin", "PUT /v1/specs/own", n.spec("own", ""))
	n.want(201, "root", "PUT /v1/specs/given?tenant=acme", n.spec("given", ""))
	n.want(201, "root", "PUT /v1/specs/shared", n.spec("shared", ""))
	// An operator of the same tenant who has signed in with OIDC is in no list of tokens.
	founder := access.Caller{Scope: psych.Scope{Tenant: "acme", Principal: "founder"}, Roles: []access.Role{access.Admin, access.Operator}}
	parse := func(name string) spec.Version {
		version, err := spec.Parse(name, []byte(n.spec(name, "")))
		check(t, err)
		return version
	}
	_, err := n.runtime.Admin().As(founder).PutSpec(t.Context(), "acme", parse("founders"), "")
	check(t, err)
	wantCall := func(name string, want bool) {
		t.Helper()
		_, records := n.run("owner", name)
		isCalled := strings.Contains(records, "tool_call_finished")
		isRejected := strings.Contains(records, "the approval rules exempt")
		if isCalled != want || isRejected == want {
			t.Errorf("the Spec %s: want a call = %t, got %s", name, want, records)
		}
	}
	wantCall("own", true)

	check(t, n.runtime.Reload(nil, approval.Rules{Never: []string{"crm__*"}}, harness.Loopback))
	wantCall("own", false)
	for _, name := range []string{"support", "shared", "given", "founders"} {
		wantCall(name, true)
	}
	draft := n.want(200, "admin", "POST /v1/specs/given/drafts", draftBody(n.spec("given", ""), "crm__whoami", nil))
	if draft.Get("status").Str != "completed" {
		t.Errorf("the admin cannot try the operator's unedited Spec: %s", draft.text)
	}
	_, err = n.runtime.Tools(t.Context(), adminAnn, parse("from-go"))
	check(t, err)

	// A Run keeps its Version after the Spec is deleted.
	n.want(200, "admin", "DELETE /v1/specs/own", "", anyETag...)
	if _, err := n.runtime.Tools(t.Context(), adminAnn, parse("own")); failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("the tools of the deleted Spec: got %v, want AccessDenied", err)
	}

	n.want(201, "root", "PUT /v1/tenants/acme", fmt.Sprintf(`{"servers":{"crm":%q}}`, n.server.URL()))
	n.want(201, "admin", "PUT /v1/specs/own", n.spec("own", ""))
	wantCall("own", true)
}
