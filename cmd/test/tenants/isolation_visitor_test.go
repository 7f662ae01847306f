package tenants_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/mcptest"
)

// visitedTenants are the tenants in which the operator ops/root acts.
var visitedTenants = []string{"acme", "globex"}

// visits is a pair of processes with the platform's Spec "desk". Each tenant's secret for its server is "key-of-TENANT". The
// server lists the tool "only_TENANT" for that token, and its tools "read" and "write" return the token.
type visits struct {
	pair
	server *mcptest.Server
	// approvers has a token for each visited tenant. Its user is named "root", as the operator is.
	approvers map[string]string
}

func startVisits(t *testing.T, setting string) visits {
	s := newSite(t)
	database := postgrestest.Start(t).Database()
	s.env = append(s.env, "DATABASE_URL="+database)
	v := visits{pair: startPair(t, s, database, setting), approvers: map[string]string{}}
	// The operator must be an approver, to create the tokens of approvers.
	s.write("tokens.yaml", fmt.Sprintf(`[{sha256: "%x", tenant: ops, principal: root, roles: [admin, operator, approver]}]`, sha256.Sum256([]byte("root"))))
	for _, n := range v.nodes() {
		check(t, n.process.Process.Signal(syscall.SIGHUP))
		n.eventually(401, "admin", "GET /v1/caller")
	}
	v.server = mcptest.NewServer(t, mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
		echo := func(call mcptest.Call) mcptest.Result { return mcptest.Text(hex.EncodeToString([]byte(call.Token))) }
		owner, ok := strings.CutPrefix(token, "key-of-")
		return []mcptest.Tool{harness.Tool("read", echo), harness.Tool("write", echo), harness.Tool("only_"+owner, nil)}, ok
	}))
	v.a.want(201, "root", "PUT /v1/specs/desk", shopSpec("desk", v.server.URL(), `, "credential": "key"`))
	const policy = `{"rules": [{"name": "writes", "tools": ["shop__write"], "then": "ask"}]}`
	v.a.want(200, "root", "PUT /v1/tenants/acme", policy, "*")
	v.a.want(201, "root", "PUT /v1/tenants/globex", policy)
	v.a.want(201, "root", "PUT /v1/tenants/ops", "{}")
	v.a.want(201, "root", "PUT /v1/tenants/ops/secrets/key", `{"value": "key-of-ops"}`)
	for _, tenant := range visitedTenants {
		path := "/v1/tenants/" + tenant
		v.a.want(201, "root", "PUT "+path+"/secrets/key", fmt.Sprintf(`{"value": "key-of-%s"}`, tenant))
		v.a.want(201, "root", "PUT "+path+"/secrets/key?principal=root", fmt.Sprintf(`{"value": "key-of-user_of_%s"}`, tenant))
		v.approvers[tenant] = v.a.want(201, "root", "POST "+path+"/tokens", `{"principal": "root", "roles": ["admin", "approver"]}`).Get("token").Str
	}
	// The other process learns of changes in their order, so it has them all once it knows the last token.
	v.b.eventually(200, v.approvers["globex"], "GET /v1/caller")
	return v
}

func (v visits) nodes() []*lifecycleNode { return []*lifecycleNode{v.a, v.b} }

func draftRoute(tenant string) string { return "POST /v1/specs/desk/drafts?in_tenant=" + tenant }

// draft returns the body of a draft that calls a tool. Its instructions contain "TENANT-private".
func (v visits) draft(tenant, tool string, more object) string {
	definition := strings.Replace(shopSpec("desk", v.server.URL(), `, "credential": "key"`), "{", `{"instructions": "`+tenant+`-private", `, 1)
	return draftBody(definition, tool, more)
}

func (v visits) wantToken(owner string, status int, body string) {
	v.t.Helper()
	if token := harness.FromHex(gjson.Get(body, "text").Str); status != http.StatusOK || token != "key-of-"+owner {
		v.t.Errorf("the server got %q instead of the token of %s: %d %s", token, owner, status, body)
	}
}

// An operator acts in two tenants through two processes, beside those tenants' users and in their own tenant. Then one of
// the tenants is erased.
func TestIsolation_AVisitorCarriesNothingBetweenTenants(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]string{"processes": "", "cluster": clusterSetting} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := startVisits(t, setting)
			v.callConcurrently()
			v.listTools()
			v.approveOnTheOtherNode()
			v.nameAnotherTenantsRun()
			v.probeAnotherTenantsDraft()
			v.readAsTenants()
			v.eraseAcme()
		})
	}
}

func (v visits) callConcurrently() {
	const run = `{"spec": "desk", "input": "shop__read", "wait": true}`
	var running sync.WaitGroup
	start := func(n *lifecycleNode, owner, token, route, body string, header http.Header) {
		running.Go(func() {
			status, text := n.sendWith(token, route, body, header)
			v.wantToken(owner, status, text)
		})
	}
	for round := range rounds {
		for _, n := range v.nodes() {
			start(n, "ops", "root", "POST /v1/runs", run, nil)
			// The operator uses one key in both tenants, and must not get the other tenant's Run as a repeat.
			key := http.Header{"Idempotency-Key": {fmt.Sprint(n.host, "-", round)}}
			for _, tenant := range visitedTenants {
				start(n, tenant, "root", draftRoute(tenant), v.draft("common", "shop__read", nil), key)
				start(n, "user_of_"+tenant, v.approvers[tenant], "POST /v1/runs", run, nil)
			}
		}
	}
	running.Wait()
}

func (v visits) listTools() {
	for _, n := range v.nodes() {
		for _, tenant := range visitedTenants {
			for _, route := range []string{"GET /v1/specs/desk/tools", "POST /v1/specs/desk/servers/shop/probe"} {
				got := n.want(200, "root", route+"?in_tenant="+tenant, "{}").Raw
				if own := strings.Count(got, "only_"+tenant); own == 0 || own != strings.Count(got, "only_") {
					v.t.Errorf("%s in %s: %s", route, tenant, got)
				}
			}
		}
	}
}

// hold starts a draft whose call waits for approval, and returns its Run's ID.
func (v visits) hold(tenant string) string {
	v.t.Helper()
	run := v.a.want(200, "root", draftRoute(tenant), v.draft(tenant, "shop__write", nil))
	if run.Get("status").Str != "suspended" {
		v.t.Fatalf("the policy of %s has not held the call: %s", tenant, run)
	}
	return run.Get("run_id").Str
}

// The approver has a secret of their own, but the call must have the tenant's shared one.
func (v visits) approveOnTheOtherNode() {
	for _, tenant := range visitedTenants {
		id := v.hold(tenant)
		status, text := v.b.send(v.approvers[tenant], "POST /v1/runs/"+id+"/approve", `{"wait": true}`)
		v.wantToken(tenant, status, text)
		status, text = v.b.send("root", "POST /v1/runs/"+id+"/follow-up", `{"input": "shop__read", "wait": true}`)
		v.wantToken(tenant, status, text)
	}
}

func (v visits) nameAnotherTenantsRun() {
	id := v.a.want(200, "root", draftRoute("acme"), v.draft("acme", "shop__read", nil)).Get("run_id").Str
	continuation := v.draft("globex", "shop__read", object{"conversation": id})
	for _, n := range v.nodes() {
		for _, request := range []struct{ token, route, body string }{
			{"root", draftRoute("globex"), continuation},
			{"root", draftRoute("ops"), continuation},
			{v.approvers["globex"], draftRoute("acme"), continuation},
			{v.approvers["globex"], "GET /v1/runs/" + id, ""},
		} {
			if status, text := n.send(request.token, request.route, request.body); status != http.StatusForbidden && status != http.StatusNotFound {
				v.t.Errorf("%s: got %d %s, want 403 or 404", request.route, status, text)
			}
		}
	}
}

// A probe takes its server from a draft only if that ran in the same tenant. Otherwise it uses the published Spec.
func (v visits) probeAnotherTenantsDraft() {
	elsewhere := mcptest.NewServer(v.t, callerTools(func(string) string { return "done" }))
	draft := draftBody(shopSpec("desk", elsewhere.URL(), `, "credential": "key"`), "shop__read", nil)
	id := v.a.want(200, "root", draftRoute("acme"), draft).Get("run_id").Str
	for _, n := range v.nodes() {
		for tenant, want := range map[string]string{"acme": elsewhere.URL(), "globex": v.server.URL(), "ops": v.server.URL()} {
			probe := n.want(200, "root", "POST /v1/specs/desk/servers/shop/probe?run="+id+"&in_tenant="+tenant, "{}")
			if probe.Get("url").Str != want {
				v.t.Errorf("the probe in %s is %s, want one of %s", tenant, probe, want)
			}
		}
	}
}

func (v visits) readAsTenants() {
	for tenant, other := range map[string]string{"acme": "globex", "globex": "acme"} {
		for _, route := range []string{"runs", "audit", "connections", "tenants/" + tenant + "/export"} {
			got := v.b.want(200, v.approvers[tenant], "GET /v1/"+route, "").Raw
			if strings.Contains(got, other) || !strings.Contains(got, visitor) {
				v.t.Errorf("the %s of %s must name the visitor, and not %s: %.2000s", route, tenant, other, got)
			}
		}
	}
	if own := v.b.snapshot("ops"); strings.Contains(own, "-private") {
		v.t.Errorf("the operator's tenant has a visit's content: %.2000s", own)
	}
}

func (v visits) eraseAcme() {
	const pgDump = `pg_dump --inserts --data-only "$DATABASE_URL"`
	held := map[string]string{"acme": v.hold("acme"), "globex": v.hold("globex")}
	before := v.a.snapshot("globex")
	if !inDump(v.a.shell(pgDump), "acme-private") {
		v.t.Fatal("the visit is missing from the dump")
	}
	if status, text := v.b.send("root", "POST /v1/tenants/acme/erase", ""); status != http.StatusOK && status != http.StatusAccepted {
		v.t.Fatal(status, text)
	}
	v.a.waitForErasures()
	if after := v.a.snapshot("globex"); after != before {
		v.t.Errorf("the other tenant changed from\n%s\nto\n%s", before, after)
	}
	calls := len(v.server.Requests("tools/call"))
	for _, n := range v.nodes() {
		n.want(403, "root", draftRoute("acme"), v.draft("acme", "shop__read", nil))
		n.want(403, "root", "GET /v1/specs/desk/tools?in_tenant=acme", "")
		n.want(403, "root", "POST /v1/specs/desk/servers/shop/probe?in_tenant=acme", "{}")
		n.want(404, "root", "POST /v1/runs/"+held["acme"]+"/approve", "{}")
		if connections := n.want(200, "root", "GET /v1/connections", "").Raw; strings.Contains(connections, `"acme"`) {
			v.t.Errorf("connections remain: %s", connections)
		}
	}
	if sent := len(v.server.Requests("tools/call")) - calls; sent > 0 {
		v.t.Errorf("%d calls were sent for the erased tenant", sent)
	}
	wantErased(v.t, v.a.shell(pgDump))
	status, text := v.b.send(v.approvers["globex"], "POST /v1/runs/"+held["globex"]+"/approve", `{"wait": true}`)
	v.wantToken("globex", status, text)
}
