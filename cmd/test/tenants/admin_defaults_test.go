package tenants_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestLists_RejectAFilterOnAnotherTenant(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, list := range []string{"runs?", "conversations?", "stats?", "stats?group_by=version&", "warnings?", "connections?", "grants?", "schedules?"} {
		route := "GET /v1/" + list + "tenant="
		for _, token := range []string{"owner", "approver", "admin"} {
			n.want(403, token, route+"globex", "")
			n.want(200, token, route+"acme", "")
			n.want(200, token, route, "")
		}
		n.want(200, "operator", route+"globex", "")
	}
	_, err := n.runtime.AsApprover(adminAnn).Search(t.Context(), journal.Filter{Query: journal.Query{Tenant: "globex"}})
	if failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("Approver.Search = %v, want AccessDenied", err)
	}
}

func TestPublish_WithoutATenantKeepsTheSpecsOfTenants(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	definition := func(model string) string { return fmt.Sprintf(`{"name":"sales","model":{"model":%q}}`, model) }
	wantOwner := func(want string) {
		t.Helper()
		if got := n.want(200, "outsider", "GET /v1/specs", "").Get(`specs.#(name=="sales").tenant`).Str; got != want {
			t.Fatalf("globex uses the Spec of %q, want that of %q", got, want)
		}
	}
	n.want(201, "admin", "PUT /v1/specs/sales", definition("of-acme"))
	n.want(201, "outsider", "PUT /v1/specs/sales", definition("of-globex"))

	wantText(t, n.want(409, "root", "PUT /v1/specs/sales", definition("edited")), `"acme"`, "tenant=*")
	n.want(409, "root", "PUT /v1/specs/sales", definition("edited"), anyETag...)
	n.want(200, "root", "PUT /v1/specs/sales?tenant=acme", definition("edited"), anyETag...)
	n.want(201, "root", "PUT /v1/specs/unused", `{"name":"unused","model":{"model":"m"}}`)
	wantOwner("globex")

	shared := n.want(201, "root", "PUT /v1/specs/sales?tenant=*", definition("shared")).Get("version").Str
	wantOwner("*")
	n.want(200, "root", "PUT /v1/specs/sales", definition("newer"), anyETag...)

	n.want(200, "root", "DELETE /v1/specs/sales", "", anyETag...)
	rollback := fmt.Sprintf(`{"version":%q}`, shared)
	n.want(409, "root", "POST /v1/specs/sales/rollback", rollback)
	wantOwner("globex")
	n.want(201, "root", "POST /v1/specs/sales/rollback?tenant=*", rollback)
}

func TestPolicy_MustMentionTheRestrictionsOfUnlistedTenants(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.want(201, "root", "PUT /v1/tenants/*", "{}")
	const launchers = "launchers: ['*']\n" // without them, max_processes would not matter
	const unrelated = launchers + "identity_urls: ['https://a.example']\n"
	asYAML := []string{"Content-Type", "application/yaml"}
	replacing := []string{"Content-Type", "application/yaml", "If-Match", "*"}
	for i, c := range []struct{ restriction, lift string }{
		{"specs: [support]", `specs: ["*"]`},
		{"models: [default]", `models: ["*"]`},
		{"allow: {crm: [search]}", `allow: {"*": ["*"]}`},
		{`servers: {crm: "https://crm.example"}`, "servers: {}"},
		{`credentials: {key: ["https://crm.example"]}`, "credentials: {}"},
		{"rules: [{name: a, tools: [crm__drop], then: deny}]", "rules: []"},
		{"egress: {deny_hosts: [a.example]}", "egress: {deny_hosts: []}"},
		{"budget: {daily: {max_tokens: 5}}", "budget: {}"},
		{`webhooks: {w: {url: "https://a.example", credential: sign}}`, "webhooks: {}"},
		{"approvals: {by_other: true}", "approvals: {by_other: false}"},
		{"delete_runs: admin", "delete_runs: owner"},
		{"model_credentials: {default: own-key}", "model_credentials: {}"},
		{"retention: {runs: 30d}", "retention: {}"},
		{"max_processes: 2", "max_processes: 32"},
	} {
		earlier := fmt.Sprint("PUT /v1/tenants/earlier", i)
		later := fmt.Sprint("PUT /v1/tenants/later", i)
		n.want(200, "root", "PUT /v1/tenants/*", "{}", replacing...)
		n.want(201, "root", earlier, launchers, asYAML...)
		n.want(200, "root", "PUT /v1/tenants/*", c.restriction, replacing...)

		wantText(t, n.want(400, "root", later, unrelated, asYAML...), c.lift)
		wantText(t, n.want(400, "root", "POST /v1/tenants/new/check", unrelated, asYAML...), c.lift)
		n.want(201, "root", later, unrelated+c.restriction, asYAML...)
		wantText(t, n.want(400, "root", later, unrelated, replacing...), c.lift)
		n.want(200, "root", later, unrelated+c.lift, replacing...)
		n.want(200, "root", earlier, unrelated, replacing...)
	}

	// These only keep unlisted tenants out, or restrict nothing.
	for i, unlisted := range []string{
		"allow: {}", "models: []", `credentials: {"*": []}`, `specs: ["*"]`, "{specs: [], delete_runs: admin}",
		"max_processes: 2", // the new policy has no launchers
	} {
		n.want(200, "root", "PUT /v1/tenants/*", unlisted, replacing...)
		n.want(201, "root", fmt.Sprint("PUT /v1/tenants/admitted", i), "{}")
	}

	n.want(201, "root", "PUT /v1/tenants/acme", `{"allow": {"*": ["*"]}}`)
	if got := n.want(200, "owner", "GET /v1/specs/support/tools", ""); !strings.Contains(got.text, "crm__whoami") {
		t.Errorf("a policy that allows every tool offers %s", got.text)
	}
}

func TestPolicy_InGoLiftsARestrictionByName(t *testing.T) {
	t.Parallel()
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t)})
	tenants := map[string]psych.Tenant{
		"*":    {Specs: []string{"support"}, Budget: model.Budget{Daily: model.Allowance{MaxTokens: new(int64(5))}}},
		"acme": {Lifts: []string{"specs"}},
	}
	if err := runtime.SetTenants(tenants); failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), "the budget of") {
		t.Errorf("SetTenants = %v, want an error about the budget", err)
	}
	tenants["acme"] = psych.Tenant{Lifts: []string{"specs", "budget"}}
	check(t, runtime.SetTenants(tenants))
	if !bridge.Engine(runtime).PermitsSpec("acme", "sales") {
		t.Error("the restriction on Specs still applies")
	}
}

func TestDeletedTenant_KeepsItsNameWhileDataRemains(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	create := func(tenant string) (token string) {
		n.want(201, "root", "PUT /v1/tenants/"+tenant, "{}")
		return n.want(201, "root", "POST /v1/tenants/"+tenant+"/tokens", `{"principal":"ann"}`).Get("token").Str
	}
	for tenant, addData := range map[string]func(token string){
		"with-run": func(token string) { n.run(token, "support") },
		"with-schedule": func(token string) {
			n.want(201, token, "POST /v1/schedules", `{"spec":"support","input":"hello","cron":"0 0 1 1 *"}`)
		},
	} {
		route := "/v1/tenants/" + tenant
		addData(create(tenant))
		n.want(200, "root", "DELETE "+route, "", anyETag...)
		wantText(t, n.want(409, "root", "PUT "+route, "{}"), "restore=true")
		n.want(409, "root", "PUT "+route+"?restore=false", "{}")
		n.want(400, "root", "PUT "+route+"?restore=yes", "{}")
		n.want(404, "root", "GET "+route, "")
		n.want(201, "root", "PUT "+route+"?restore=true", "{}")
		n.want(200, "root", "PUT "+route, "{}", anyETag...)
	}
	token := n.want(201, "root", "POST /v1/tenants/with-run/tokens", `{"principal":"ann"}`).Get("token").Str
	if runs := n.want(200, token, "GET /v1/runs", "").Get("runs.#").Int(); runs != 1 {
		t.Errorf("the restored tenant has %d Runs, want 1", runs)
	}

	create("unused")
	n.want(200, "root", "DELETE /v1/tenants/unused", "", anyETag...)
	create("unused")

	// This tenant has data, but has never had a policy.
	n.run("owner", "support")
	n.want(201, "root", "PUT /v1/tenants/acme", "{}")
}
