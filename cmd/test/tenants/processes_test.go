package tenants_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each case changes something in the process a, and depends on that in its very next request, which goes to b.
func TestProcesses_SeeEachOthersChangesImmediately(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, p pair) {
		p.testOptionalLogin()
		p.testRequiredLogin()
		p.testMachineGrant()
		p.testNewTenant()
		p.testNewSpec()
		p.testChangedServer()
		p.testRepeatWithoutSpec()
		if strings.HasSuffix(t.Name(), "cluster") {
			p.testRotatedSecret()
		}
		p.testRetryWithoutSpec()
	})
}

// unrevoking returns a provider that cannot revoke tokens, so that a server would still accept a disconnected grant.
func (p pair) unrevoking(clients ...mcptest.Client) *mcptest.AuthorizationServer {
	return mcptest.NewAuthorizationServer(p.t, mcptest.Authority{
		Clients:  clients,
		Metadata: func(document map[string]any) { delete(document, "revocation_endpoint") },
	})
}

// accountServer returns a server whose tools return the account of the call's token.
func (p pair) accountServer(open ...string) *mcptest.Server {
	authority := p.unrevoking()
	tools := callerTools(func(token string) string {
		owner, _ := authority.Owner(token)
		return owner.Subject
	})
	return mcptest.NewServer(p.t, tools, mcptest.Protected(authority, mcptest.Protection{Open: open}))
}

const userGrant = `, "oauth": {"grant": "authorization_code"}`

func (p pair) wantWaitForLogin(token, spec, tool string) gjson.Result {
	p.t.Helper()
	run := p.b.call(token, spec, tool)
	if run.Get("waits.0.kind").Str != "authorization" {
		p.t.Fatalf("%s of %s as %s does not wait for a login: %s", tool, spec, token, run)
	}
	return run
}

func (p pair) testOptionalLogin() {
	server := p.accountServer("server/discover", "initialize", "notifications/initialized", "subscriptions/listen", "tools/list", "tools/call")
	p.a.publish("root", "acme", shopSpec("optional", server.URL(), userGrant))
	p.a.publish("root", "acme", shopSpec("other", server.URL(), `, "oauth": {"grant": "authorization_code", "scopes": ["more"]}`))
	for i := range rounds {
		user := fmt.Sprint("user", i)
		p.b.wantResult(anonymous, user, "other", "shop__write")
		p.b.wantResult(anonymous, user, "optional", "shop__write")
		p.a.logIn(user, "optional", "first")
		p.b.wantResult("first", user, "optional", []string{"shop__read", "shop__write"}[i%2])
		// The login also ends the anonymous writes of a Spec with other settings.
		waiting := p.wantWaitForLogin(user, "other", "shop__write")
		p.b.want(200, user, "POST /v1/runs/"+waiting.Get("run_id").Str+"/cancel", "{}")

		p.b.wantResult("first", user, "optional", "shop__write")
		p.a.disconnect(user, server.URL())
		p.a.logIn(user, "optional", "second")
		p.b.wantResult("second", user, "optional", "shop__write")

		p.a.disconnect(user, server.URL())
		waiting = p.wantWaitForLogin(user, "optional", "shop__write")
		p.a.logIn(user, "optional", "third")
		if run := p.b.finished(user, waiting); run.Get("text").Str != "third" {
			p.t.Errorf("the Run that waited for the login is %s", run)
		}
	}
}

func (p pair) testRequiredLogin() {
	server := p.accountServer()
	p.a.publish("root", "acme", shopSpec("required", server.URL(), userGrant))
	for i := range rounds {
		user := fmt.Sprint("user", i)
		waiting := p.wantWaitForLogin(user, "required", "shop__write")
		p.a.logIn(user, "required", "first")
		p.b.wantResult("first", user, "required", "shop__read")
		if run := p.b.finished(user, waiting); run.Get("text").Str != "first" {
			p.t.Errorf("the Run that waited for the login is %s", run)
		}
		p.a.disconnect(user, server.URL())
		p.a.logIn(user, "required", "second")
		p.b.wantResult("second", user, "required", "shop__write")
	}
}

func (p pair) testMachineGrant() {
	authority := p.unrevoking()
	echo := callerTools(func(token string) string { return fmt.Sprintf("%x", token) }) // a literal token would be redacted
	server := mcptest.NewServer(p.t, echo, mcptest.Protected(authority, mcptest.Protection{}))
	p.a.publish("root", "acme", shopSpec("machine", server.URL(), `, "oauth": {}`))
	tokenOf := func(n *lifecycleNode, user, tool string) string {
		run := n.call(user, "machine", tool)
		if _, valid := authority.Owner(harness.FromHex(run.Get("text").Str)); !valid {
			p.t.Fatalf("the call had no valid token: %s", run)
		}
		return run.Get("text").Str
	}
	for i := range rounds {
		user := fmt.Sprint("user", i)
		before := tokenOf(p.b, user, "shop__write")
		p.a.disconnect(user, server.URL())
		if i%2 == 0 {
			tokenOf(p.a, user, "shop__write") // stores a new grant
		}
		if tokenOf(p.b, user, "shop__write") == before {
			p.t.Errorf("a write of %s has the token of the disconnected grant", user)
		}
	}
	before := tokenOf(p.b, "user0", "shop__read")
	p.a.disconnect("user0", server.URL())
	harness.Eventually(p.t, "reads get a new token too", func() bool { return tokenOf(p.b, "user0", "shop__read") != before })
}

func (p pair) testRotatedSecret() {
	server := mcptest.NewServer(p.t, callerTools(func(token string) string { return strings.TrimPrefix(token, "secret-value-") }))
	const route = "PUT /v1/tenants/acme/secrets/key"
	p.a.want(201, "root", route, `{"value": "secret-value-0"}`)
	p.a.publish("root", "acme", shopSpec("static", server.URL(), `, "credential": "key"`))
	p.a.publish("root", "acme", shopSpec("header", server.URL(), `, "headers": {"X-Key": {"credential": "key"}}`))
	for i := range 4 * rounds {
		p.a.want(200, "root", route, fmt.Sprintf(`{"value": "secret-value-%d"}`, i+1), "*")
		spec := []string{"static", "header"}[i%2]
		// If neither the Run nor the connection is on a, the call may still have the previous value.
		run := p.b.call("user0", spec, "shop__write")
		records := p.b.want(200, "user0", "GET /v1/runs/"+run.Get("run_id").Str+"/records", "")
		if records.Get(`records.#(type=="tool_call_finished").outcome`).Str != "ok" {
			p.t.Errorf("after a rotation, the Run of %s has the records %s", spec, records)
		}
	}
}

func (p pair) testNewTenant() {
	server := mcptest.NewServer(p.t, callerTools(nil))
	p.a.publish("root", "*", shopSpec("shared", server.URL(), ""))
	p.b.wantResult(anonymous, "user0", "shared", "shop__write")
	for i := range rounds {
		p.a.want(201, "root", fmt.Sprint("PUT /v1/tenants/new", i), "{}")
		// The token is in a file, so its lookup does not read the store.
		[]*lifecycleNode{p.a, p.b}[i%2].wantResult(anonymous, fmt.Sprint("newcomer", i), "shared", "shop__write")
	}
}

func (p pair) testNewSpec() {
	server := mcptest.NewServer(p.t, callerTools(nil))
	for i := range rounds {
		name := fmt.Sprint("fresh", i)
		p.a.publish("root", "acme", shopSpec(name, server.URL(), ""))
		if i%2 == 0 {
			p.b.wantResult(anonymous, "user0", name, "shop__write")
			continue
		}
		status, text := p.b.sendWith("user0", "POST /mcp/"+name, listTools, http.Header{"Accept": {"application/json, text/event-stream"}})
		if status != 200 || !strings.Contains(text, "shop__write") {
			p.t.Errorf("the gateway responded with %d %s", status, text)
		}
	}
	p.b.want(404, "user0", "POST /v1/runs", `{"spec": "unknown", "input": "Hello"}`)
}

// Each revision of the Spec gives its server another alias or another URL.
func (p pair) testChangedServer() {
	p.a.publish("root", "acme", shopSpec("changing", p.accountServer().URL(), userGrant))
	for i := range 2 * rounds {
		server := p.accountServer()
		alias := fmt.Sprint("shop", i/2)
		definition := strings.Replace(shopSpec("changing", server.URL(), userGrant), "shop", alias, 1)
		if i%4 < 2 {
			p.a.want(200, "root", "PUT /v1/specs/changing?tenant=acme", definition, "*")
			p.b.want(200, "user0", "POST /v1/specs/changing/servers/"+alias+"/authorize", "{}")
		} else {
			server = mcptest.NewServer(p.t)
			definition = strings.Replace(shopSpec("changing", server.URL(), ""), "shop", alias, 1)
			p.a.want(200, "root", "PUT /v1/specs/changing?tenant=acme", definition, "*")
			p.b.want(200, "user0", "POST /v1/specs/changing/servers/"+alias+"/probe", "{}")
		}
		if len(server.Requests(mcptest.Any)) == 0 {
			p.t.Errorf("after change %d, the new server got no request", i)
		}
	}
}

func (p pair) testRepeatWithoutSpec() {
	server := mcptest.NewServer(p.t, callerTools(nil))
	p.a.publish("root", "acme", shopSpec("brief", server.URL(), ""))
	send := func(n *lifecycleNode, token, route, body, key string) (int, gjson.Result) {
		status, text := n.sendWith(token, route, body, http.Header{"Idempotency-Key": {key}})
		return status, gjson.Parse(text)
	}
	earlier := p.a.call("user0", "brief", "shop__write").Get("run_id").Str
	talk := p.a.call("user0", "brief", "shop__write").Get("run_id").Str
	const message = `"input": "shop__write", "wait": true}`
	// All requests have the same key, because a key belongs to its operation.
	requests := []struct{ route, body, id string }{
		{route: "POST /v1/runs", body: `{"spec": "brief", ` + message},
		{route: "POST /v1/runs", body: `{"spec": "brief", "thread": "chat", ` + message},
		{route: "POST /v1/runs/" + earlier + "/follow-up", body: `{` + message},
		{route: "POST /v1/conversations/" + talk + "/messages", body: `{"mode": "steer", ` + message},
	}
	for i, request := range requests {
		status, run := send(p.a, "user0", request.route, request.body, "key")
		if status != 200 {
			p.t.Fatalf("%s: %d %s", request.route, status, run)
		}
		requests[i].id = run.Get("run_id").Str
	}
	p.a.want(200, "root", "DELETE /v1/specs/brief?tenant=acme", "", "*")
	p.b.eventually(404, "user0", "GET /v1/specs/brief/tools")

	calls := len(server.Requests("tools/call"))
	for _, request := range requests {
		if status, run := send(p.b, "user0", request.route, request.body, "key"); status != 200 || run.Get("run_id").Str != request.id {
			p.t.Errorf("the repeat of %s %s got %d %s, want the run %s", request.route, request.body, status, run, request.id)
		}
		changed := strings.Replace(request.body, "shop__write", "shop__read", 1)
		if status, got := send(p.b, "user0", request.route, changed, "key"); status != 400 || !strings.Contains(got.Raw, "idempotency_key_reused") {
			p.t.Errorf("%s with another input got %d %s", request.route, status, got)
		}
		for token, key := range map[string]string{"user0": "new key", "user1": "key"} {
			if status, got := send(p.b, token, request.route, request.body, key); status != 404 {
				p.t.Errorf("%s as %s with the key %q got %d %s", request.route, token, key, status, got)
			}
		}
	}
	if got := len(server.Requests("tools/call")); got != calls {
		p.t.Errorf("the repeats made %d calls", got-calls)
	}
}

func (p pair) testRetryWithoutSpec() {
	server := mcptest.NewServer(p.t, callerTools(nil))
	p.a.publish("root", "acme", shopSpec("stopped", server.URL(), ""))
	p.a.want(200, "root", "PUT /v1/tenants/acme", `{"rules": [{"name": "hold", "tools": ["shop__read"], "then": "ask"}]}`, "*")
	cancelled := func() string {
		route := "POST /v1/runs/" + p.a.call("user0", "stopped", "shop__read").Get("run_id").Str
		p.a.want(200, "user0", route+"/cancel", "{}")
		return route + "/retry"
	}
	retried := cancelled()
	untouched := cancelled()
	first := p.a.want(202, "user0", retried, "{}").Get("run_id").Str
	p.a.want(200, "root", "DELETE /v1/specs/stopped?tenant=acme", "", "*")
	p.b.eventually(404, "user0", "GET /v1/specs/stopped/tools")
	if got := p.b.want(202, "user0", retried, "{}").Get("run_id").Str; got != first {
		p.t.Errorf("the repeated retry got the run %s, want %s", got, first)
	}
	p.b.want(403, "user0", untouched, "{}")
}

func TestIdentityURLs_AreCheckedOnEachUse(t *testing.T) {
	t.Parallel()
	eachPair(t, func(t *testing.T, p pair) {
		server := mcptest.NewServer(t, callerTools(func(string) string { return "identified" }))
		definition := func(name string) string { return shopSpec(name, server.URL(), `, "identity": true`) }
		listed := fmt.Sprintf("%q", server.URL())
		setURLs := func(list string) {
			p.a.want(200, "root", "PUT /v1/tenants/acme", `{"servers": {"shop": `+listed+`}, "identity_urls": [`+list+`]}`, "*")
		}
		setURLs(listed)
		p.a.publish("admin", "acme", definition("own"))
		p.a.publish("admin", "acme", `{"name": "nested", "model": "m", "agents": [{"name": "helper", "description": "Helps.", "spec": `+definition("helper")+`}]}`)
		p.a.publish("admin", "acme", definition("replaced"))
		p.a.publish("root", "acme", definition("outside"))
		p.a.publish("founder", "acme", definition("inside"))
		p.a.publish("root", "*", definition("platform"))
		for _, spec := range []string{"own", "outside", "inside", "platform"} {
			p.b.wantResult("identified", "user0", spec, "shop__write")
		}

		// These Runs wait for an approval, and keep their Versions after the Spec has changed.
		p.a.want(200, "root", "PUT /v1/tenants/acme",
			`{"servers": {"shop": `+listed+`}, "identity_urls": [`+listed+`], "rules": [{"name": "hold", "tools": ["shop__read"], "then": "ask"}]}`, "*")
		held := []gjson.Result{
			p.a.call("admin", "replaced", "shop__read"),
			p.a.want(200, "admin", "POST /v1/specs/tried/drafts", `{"definition": `+definition("tried")+`, "input": "shop__read", "wait": true}`),
		}
		p.a.want(200, "admin", "PUT /v1/specs/replaced", `{"name": "replaced", "model": "m"}`, "*")

		setURLs("")
		p.b.eventually(403, "user0", "GET /v1/specs/own/tools")
		before := len(server.Requests("tools/call"))
		for _, n := range []*lifecycleNode{p.a, p.b} {
			for spec, tool := range map[string]string{"own": "shop__write", "nested": "helper"} {
				// The text of the nested Run is what its model has read, and a model is not given the setting's name.
				run := n.call("user0", spec, tool)
				namesSetting := strings.Contains(run.Raw, "identity_urls")
				if !strings.Contains(run.Raw, "may not receive the users' identity") || namesSetting != (spec == "own") {
					t.Errorf("after the URL was removed, the Run of %s is %s", spec, run)
				}
			}
			n.want(403, "user0", "POST /v1/specs/own/servers/shop/probe", "{}")
			call := `{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "shop__write", "arguments": {}}}`
			n.sendWith("user0", "POST /mcp/own", call, http.Header{"Accept": {"application/json, text/event-stream"}})
		}
		p.b.want(200, "approver", "POST /v1/runs/"+held[0].Get("run_id").Str+"/approve", "{}")
		if run := p.b.finished("admin", held[0]); !strings.Contains(run.Raw, "identity_urls") {
			t.Errorf("the Run of an earlier Version is %s", run)
		}
		p.b.want(403, "approver", "POST /v1/runs/"+held[1].Get("run_id").Str+"/approve", "{}")
		if got := len(server.Requests("tools/call")); got != before {
			t.Errorf("the server got %d calls after its URL was removed", got-before)
		}
		for _, spec := range []string{"outside", "inside", "platform"} {
			p.b.wantResult("identified", "user0", spec, "shop__write")
		}

		setURLs(listed)
		p.b.wantResult("identified", "user0", "own", "shop__write")
	})
}
