package tenants_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/mcptest"
)

// rounds is how often a test repeats a pair of requests. Each round uses another connection or tenant, so in a cluster the
// rounds differ in which node owns the connection and which executes the Run.
const rounds = 4

// anonymous is the result of a call without a token.
const anonymous = "anonymous"

const pairConfiguration = `
store: %[1]q
token_store: %[1]q
model: {api: openai, base_url: %[2]q}
secrets: {file: secrets.yaml, token_key: token-key, identity_key: identity-key}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
approvals: {selectors: []}
http: {listen: "${HOST}:8080", public_url: "http://127.0.0.1", tokens: tokens.yaml, rate: 100000, burst: 100000}
tenants: {"*": {allow: {}}}
%[3]s`

const clusterSetting = `cluster: {node: "${NODE}", listen: "${HOST}:7701", control: "${HOST}:7702", lease: 5m,
  tls: {ca: certs/ca.pem, certificate: "certs/${NODE}.pem", key: "certs/${NODE}-key.pem"}}`

// pair is two processes that share a store, as behind a load balancer. A tenant without a policy may use no tool.
//
// The tokens file has "root", an operator in the tenant "ops". The tenant "acme" has "admin", "approver" and the operator
// "founder". For each i below rounds, the file also has "user<i>" in that tenant,
// and "newcomer<i>" in the tenant "new<i>", which has no policy yet. The model calls the tool that the user's
// message names, and then repeats its result.
type pair struct {
	t    *testing.T
	a, b *lifecycleNode
}

// eachPair runs a test on two independent processes that share SQLite, and on a cluster that shares PostgreSQL.
func eachPair(t *testing.T, test func(*testing.T, pair)) {
	t.Run("processes", func(t *testing.T) {
		t.Parallel()
		test(t, startPair(t, newSite(t), "sqlite:psych.db", ""))
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		s := newSite(t)
		test(t, startPair(t, s, postgrestest.Start(t).Database(), clusterSetting))
	})
}

func startPair(t *testing.T, s *site, store, setting string) pair {
	model := mcptest.NewModel(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1]
		if last.Role == "tool" {
			return mcptest.Say(last.Content)
		}
		arguments := "{}"
		if last.Content == "helper" {
			arguments = `{"task": "shop__write"}`
		}
		return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call", len(request.Messages)), Name: last.Content, Arguments: arguments})
	})
	entry := func(token, tenant, roles string) string {
		return fmt.Sprintf("- {sha256: \"%x\", tenant: %s, principal: %s, roles: [%s]}\n", sha256.Sum256([]byte(token)), tenant, token, roles)
	}
	tokens := entry("root", "ops", "admin, operator") + entry("admin", "acme", "admin") + entry("founder", "acme", "admin, operator")
	tokens += entry("approver", "acme", "approver")
	for i := range rounds {
		tokens += entry(fmt.Sprint("user", i), "acme", "") + entry(fmt.Sprint("newcomer", i), fmt.Sprint("new", i), "")
	}
	s.write("tokens.yaml", tokens)
	s.write("secrets.yaml", `"*": {"*": {token-key: q3Zr8Lw0v1XkT7bN5mHc2YfJ9dGs4PaE6uRi, identity-key: another key of sixteen}}`)
	s.write("runtime.yaml", fmt.Sprintf(pairConfiguration, store, model.URL(), setting))
	start := func(name string) *lifecycleNode {
		host := newHost()
		if setting != "" {
			s.shell("runtime cluster init " + name + "=" + host)
		}
		return s.serve(host, name).ready()
	}
	p := pair{t: t, a: start("a"), b: start("b")}
	p.a.want(201, "root", "PUT /v1/tenants/acme", "{}")
	return p
}

// callerTools returns the tools "read" and "write", whose result is what describe returns for the call's token.
func callerTools(describe func(token string) string) mcptest.Option {
	call := func(_ context.Context, call mcptest.Call) mcptest.Result {
		if call.Token == "" {
			return mcptest.Text(anonymous)
		}
		return mcptest.Text(describe(call.Token))
	}
	return mcptest.Tools(
		mcptest.Tool{Name: "read", Annotations: `{"readOnlyHint": true}`, Call: call},
		mcptest.Tool{Name: "write", Call: call},
	)
}

// shopSpec returns a Spec whose server "shop" has a URL and further members, each of which starts with a comma.
func shopSpec(name, url, members string) string {
	return fmt.Sprintf(`{"name": %q, "model": "m", "mcp_servers": [{"name": "shop", "url": %q%s}]}`, name, url, members)
}

func (n *lifecycleNode) publish(token, tenant, definition string) {
	n.t.Helper()
	n.want(201, token, "PUT /v1/specs/"+gjson.Get(definition, "name").Str+"?tenant="+tenant, definition)
}

// call starts a Run that calls a tool, and returns the Run once it has finished or is suspended.
func (n *lifecycleNode) call(token, spec, tool string) gjson.Result {
	n.t.Helper()
	return n.want(200, token, "POST /v1/runs", fmt.Sprintf(`{"spec": %q, "input": %q, "wait": true}`, spec, tool))
}

// wantResult checks the result of a Run's call.
func (n *lifecycleNode) wantResult(want, token, spec, tool string) {
	n.t.Helper()
	if run := n.call(token, spec, tool); run.Get("text").Str != want {
		n.t.Errorf("%s of %s as %s: want %q, got %s", tool, spec, token, want, run)
	}
}

// finished waits for a Run to finish, and returns it.
func (n *lifecycleNode) finished(token string, run gjson.Result) gjson.Result {
	n.t.Helper()
	harness.Eventually(n.t, "the Run finishes", func() bool {
		run = n.want(200, token, "GET /v1/runs/"+run.Get("run_id").Str, "")
		return run.Get("status").Str == "completed" || run.Get("status").Str == "failed"
	})
	return run
}

// logIn completes a user's consent to a Spec's server "shop", with the named account at the provider.
func (n *lifecycleNode) logIn(token, spec, account string) {
	n.t.Helper()
	server := "POST /v1/specs/" + spec + "/servers/shop/"
	flow := n.want(200, token, server+"authorize", "{}")
	callback, err := mcptest.Person{Name: account}.Visit(n.t.Context(), flow.Get("page").Str)
	check(n.t, err)
	n.want(200, token, server+"authorized", fmt.Sprintf(`{"proof": %q, "query": %q}`, flow.Get("proof").Str, callback.Encode()))
}

// disconnect disconnects a user's grant for a server.
func (n *lifecycleNode) disconnect(token, url string) {
	n.t.Helper()
	id := n.want(200, token, "GET /v1/grants", "").Get(fmt.Sprintf(`grants.#(url==%q).id`, url)).Str
	n.want(200, token, "POST /v1/grants/"+id+"/disconnect", "{}")
}
