package tenants_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// An empty tenant or principal would match all of them in queries. A tokens file cannot have such a caller, but a custom
// authenticator can.
func TestIsolation_EveryRouteRejectsAnIncompleteScope(t *testing.T) {
	t.Parallel()
	roles := []access.Role{access.Operator, access.Admin, access.Approver, access.Delegate}
	known := access.Known{
		"no-principal": {Scope: psych.Scope{Tenant: "acme"}, Roles: roles},
		"no-tenant":    {Scope: psych.Scope{Principal: "owner"}, Roles: roles},
	}
	runtime := harness.Start(t, psych.Options{})
	specs := func() map[string]spec.Version { return nil }
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: known, Specs: specs, Metrics: http.NotFoundHandler()})
	clients := gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs})
	api.Mount(gateway.Path, clients)
	api.Mount(gateway.AgentPath, clients)
	server := httptest.NewServer(api)
	defer server.Close()
	for _, row := range matrix {
		if row.want == public {
			continue
		}
		method, path, _ := strings.Cut(placeholder.ReplaceAllString(cmp.Or(row.request, row.pattern), "x"), " ")
		for token := range known {
			request, err := http.NewRequestWithContext(t.Context(), method, server.URL+path, nil)
			check(t, err)
			request.Header.Set("Authorization", "Bearer "+token)
			got, err := server.Client().Do(request)
			check(t, err)
			got.Body.Close()
			if got.StatusCode != http.StatusUnauthorized {
				t.Errorf("%s %s as %s: got %d, want 401", method, path, token, got.StatusCode)
			}
		}
	}
}

// readRoutes returns the matrix's GET requests. It adds variants that select the caller's own data, and that of acme/owner.
func (f fixture) readRoutes() (routes []string) {
	for _, row := range matrix {
		route := cmp.Or(row.request, row.pattern)
		opensConnection := strings.HasSuffix(route, "/tools")
		if !strings.HasPrefix(route, "GET /v1/") || row.want == public || opensConnection {
			continue
		}
		route = f.expand(route)
		path, _, _ := strings.Cut(route, "?")
		routes = append(routes, route, path)
		if !strings.HasSuffix(path, "/export") { // a permitted export adds to the audit log
			routes = append(routes, strings.Replace(path, "/acme", "/globex", 1))
		}
		if !strings.Contains(row.pattern, "{") {
			routes = append(routes, path+"?principal=owner", path+"?tenant=acme&principal=owner")
		}
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}

var timeDependent = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.Z+-]+|"catalogue_age_ms":\d+`)

// view returns a caller's response to each route, without the parts that depend on the time.
func (f fixture) view(token string, routes []string) map[string]string {
	responses := map[string]string{}
	for _, route := range routes {
		got := f.send(token, route, "")
		if got.status == http.StatusBadRequest { // the message names any one of the unknown parameters
			got.text = got.Get("error.code").Str
		}
		responses[route] = fmt.Sprint(got.status, " ", timeDependent.ReplaceAllString(got.text, "TIME"))
	}
	return responses
}

// If a deletion changes what a bystander reads, then it has deleted the bystander's data, or the bystander could read the
// deleted data. That includes counts, and whether an ID exists.
func TestIsolation_DeletionsChangeNothingThatBystandersRead(t *testing.T) {
	t.Parallel()
	testenv.AvoidMidnight()
	f := newFixture(startNode(t))
	f.want(201, "root", "PUT /v1/specs/plain", `{"name":"plain","model":{"model":"m"}}`)
	for _, token := range []string{"owner", "peer", "namesake"} {
		run := f.want(200, token, "POST /v1/runs", `{"spec":"plain","input":"hello","wait":true}`).Get("run_id").Str
		f.want(200, token, "PUT /v1/conversations/"+run+"/title", fmt.Sprintf(`{"title":%q}`, token))
		f.want(200, token, "POST /v1/runs/"+run+"/feedback", `{"score":1}`)
		f.want(200, token, "PUT /v1/memory/private/MEMORY.md", token)
		f.want(201, token, "POST /v1/schedules", strings.Replace(newSchedule, "{spec}", "plain", 1))
		f.want(200, token, "GET /v1/specs/oauth/tools", "") // opens a connection, and stores a grant
		// A connection reports its status a moment after it has responded.
		harness.WaitUntil(t, "the connection's status", func() bool {
			return f.want(200, token, "GET /v1/connections", "").Get(`connections.#(server=="protected").tools`).Int() > 0
		})
	}
	// The other tenant has the same names as those that are deleted.
	f.want(201, "root", "PUT /v1/tenants/globex", "{}")
	f.want(201, "root", "PUT /v1/specs/private?tenant=globex", f.spec("private", ""))
	f.want(201, "root", "PUT /v1/tenants/globex/secrets/item", `{"value":"v"}`)
	f.want(201, "root", "POST /v1/tenants/globex/tokens", `{"name":"item","principal":"bot"}`)
	routes := f.readRoutes()
	before := map[string]map[string]string{}
	for _, token := range []string{"peer", "namesake", "outsider"} {
		before[token] = f.view(token, routes)
	}
	expectNoChange := func(erased psych.Scope, bystanders ...string) {
		if erased.Principal == "" {
			check(t, f.runtime.Admin().EraseTenant(t.Context(), erased.Tenant))
		} else {
			check(t, f.runtime.Admin().Erase(t.Context(), erased))
		}
		for _, token := range bystanders {
			for route, got := range f.view(token, routes) {
				if want := before[token][route]; got != want {
					t.Errorf("the erasure of %s changed %s as %s from\n%s\nto\n%s", erased, route, token, want, got)
				}
			}
		}
	}
	f.want(200, "owner", f.expand("POST /v1/runs/{run}/feedback"), `{"score":1}`)
	for _, route := range []string{
		"POST /v1/grants/{grant}/disconnect",
		"POST /v1/connections/{connection}/disconnect",
		"DELETE /v1/memory/private/MEMORY.md",
		"DELETE /v1/schedules/{schedule}",
		"DELETE /v1/runs/{run}/feedback",
		"DELETE /v1/runs/{run}/series",
		"DELETE /v1/runs/{filed}",
		"DELETE /v1/conversations/{conversation}",
	} {
		f.want(200, "owner", f.expand(route), "{}")
	}
	expectNoChange(psych.Scope{Tenant: "acme", Principal: "owner"}, "peer")
	for _, path := range []string{"specs/private?tenant=acme", "tenants/acme/secrets/item", "tenants/acme/tokens/item", "tenants/acme"} {
		f.want(200, "root", "DELETE /v1/"+path, "", anyETag...)
	}
	expectNoChange(psych.Scope{Tenant: "acme"}, "namesake", "outsider")
}

func TestIsolation_AdminClientChecksItsCaller(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	root := harness.Start(t, psych.Options{Store: harness.NewStore(t), SecretKeys: secretKeys}).Admin()
	client := root.As(tenantAdmin)
	if _, _, err := client.UsableSpecs("globex", admin.Page{}); !errors.Is(err, admin.ErrNotFound) {
		t.Errorf("listing another tenant's Specs: %v", err)
	}

	// An operator who lists a tenant's Specs gets only those that the tenant may use.
	_, err := root.PutSpec(ctx, admin.Platform, harness.Agent(t, nil), "")
	check(t, err)
	_, err = root.PutTenant(ctx, "globex", []byte("specs: [other]"), "")
	check(t, err)
	for tenant, want := range map[string]int{admin.Platform: 1, "globex": 0} {
		if usable, _, err := root.UsableSpecs(tenant, admin.Page{}); err != nil || len(usable) != want {
			t.Errorf("%s may use %d Specs, want %d: %v", tenant, len(usable), want, err)
		}
	}

	check(t, root.DeleteTenant(ctx, "globex", admin.AnyETag))
	if _, _, err := root.CreateToken(ctx, "globex", admin.Token{Principal: "ann"}); !errors.Is(err, admin.ErrConflict) {
		t.Errorf("creating a token for a deleted tenant: %v", err)
	}

	// An erasure revokes its user's tokens, and a tenant's admin may not revoke an operator's.
	_, _, err = root.CreateToken(ctx, "acme", admin.Token{Principal: "op", Roles: []access.Role{access.Operator}})
	check(t, err)
	for principal, want := range map[string]failure.Kind{"op": failure.KindAccessDenied, "bob": ""} {
		if err := client.StartErasure(ctx, psych.Scope{Tenant: "acme", Principal: principal}); failure.KindOf(err) != want {
			t.Errorf("erasing %s: got %v, want kind %q", principal, err, want)
		}
	}
}

func TestIsolation_ExportOfAnEmptyPrincipalHasNoData(t *testing.T) {
	t.Parallel()
	rt := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Say("Hello.")))})
	var out strings.Builder
	err := rt.Admin().Export(t.Context(), psych.Scope{Tenant: "acme"}, &out)
	if failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), "ExportTenant") || out.Len() > 0 {
		t.Errorf("got %v and %q, want only an error that names ExportTenant", err, out.String())
	}
}

func TestIsolation_ErasingAnEmptyPrincipalKeepsTheTenant(t *testing.T) {
	t.Parallel()
	rt := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Say("Hello.")))})
	for _, erase := range []func(context.Context, psych.Scope) error{rt.Admin().StartErasure, rt.Admin().Erase} {
		err := erase(t.Context(), psych.Scope{Tenant: "acme"})
		if failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), "EraseTenant") {
			t.Errorf("got %v, want an error that names EraseTenant", err)
		}
	}
	_, err := rt.Start(t.Context(), harness.Acme, harness.Agent(t, func(*spec.Spec) {}), "hi")
	check(t, err)
}

func TestIsolation_DisconnectingATenantsGrantKeepsThoseOfItsUsers(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		ctx := t.Context()
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
		acme := psych.Scope{Tenant: "acme"}
		for _, scope := range []psych.Scope{acme, bob, {Tenant: "globex"}} {
			_, err := runtime.Probe(ctx, scope, psych.ProbeTarget{Name: "crm", URL: server.URL(), OAuth: &spec.OAuth{}})
			check(t, err)
		}
		_, err := runtime.DisconnectGrant(ctx, psych.StoredGrant{Scope: acme, URL: server.URL()})
		check(t, err)
		left, err := runtime.Grants(ctx, psych.Scope{})
		if err != nil || len(left) != 2 || left[0].Scope != bob || left[1].Scope.Tenant != "globex" {
			t.Errorf("the remaining grants are %+v: %v", left, err)
		}
	})
}

func TestIsolation_ReadPageRejectsAPageThatWasNotOffered(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t)
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
	version := harness.Agent(t, nil, harness.ServerSpec(server))
	_, err := bridge.Engine(runtime).ReadPage(t.Context(), bob, version, "", &offer.Offer{}, "ui://crm/private")
	if sent := len(server.Requests(mcptest.Any)); failure.KindOf(err) != failure.KindAccessDenied || sent > 0 {
		t.Errorf("ReadPage sent %d requests and returned %v, want AccessDenied", sent, err)
	}
}

func TestIsolation_ListOwnOmitsTheTokensOfOthers(t *testing.T) {
	t.Parallel()
	const url = "https://crm.example/mcp"
	owners := []tokenstore.Owner{
		{Tenant: "acme", Principal: "ann", URL: url},
		{Tenant: "acme", Principal: "bob", URL: url},
		{Tenant: "acme", URL: url},
		{Tenant: "globex", Principal: "ann", URL: url},
	}
	test := func(t *testing.T, store tokenstore.Store) {
		for _, owner := range owners {
			_, err := store.Swap(t.Context(), tokenstore.Key{Owner: owner, Name: "grant"}, 0, []byte("token"))
			check(t, err)
		}
		for _, owner := range owners {
			keys, err := tokenstore.ListOwn(t.Context(), store, owner.Tenant, owner.Principal, []string{url})
			if err != nil || len(keys) != 1 || keys[0].Owner != owner {
				t.Errorf("%v lists %v: %v", owner, keys, err)
			}
		}
	}
	test(t, tokenmemory.New())
	eachStore(t, func(s *stores) { test(s.t, s.tokens) })
}
