package tenants_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

const ssoGuide = "docs/guides/sso.md"

// groupSettings is the part of the configuration that the guide's two processes share, apart from the tenants.
const groupSettings = `
store: sqlite:psych.db
specs: specs
model: {api: scripted, script: script.yaml}
secrets: {file: secrets.yaml}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
`

// serveGroupRecipe starts the two processes of the guide. The Spec payroll makes one call, which needs approval.
func serveGroupRecipe(s *site, issuer string, payroll *mcptest.Server) (staff, finance *lifecycleNode) {
	s.write("specs/helpdesk.yaml", "{name: helpdesk, model: m}")
	s.write("specs/payroll.yaml", fmt.Sprintf("{name: payroll, model: m, mcp_servers: [{name: bank, url: %q, credential: bank-key}]}", payroll.URL()))
	s.write("secrets.yaml", `finance: {"*": {bank-key: key-of-finance}}`)
	s.write("script.yaml", "turns:\n- tool_calls: [{name: bank__pay}]\n- text: Done.\n")
	recipe := harness.Fenced(harness.ReadSection(s.t, ssoGuide, "Offer an agent to only one group"), "yaml")
	serve := func(file, httpSection string) *lifecycleNode {
		host := newHost()
		httpSection = regexp.MustCompile(`listen: \S+`).ReplaceAllString(httpSection, "listen: "+host+":8080")
		httpSection = strings.Replace(httpSection, "https://id.example.com/realms/staff", issuer, 1)
		s.write(file, groupSettings+recipe[0]+httpSection)
		node := &lifecycleNode{s, host, s.command("exec runtime serve --config " + file)}
		check(s.t, node.process.Start())
		s.t.Cleanup(node.kill)
		return node.ready()
	}
	staff = serve("staff.yaml", harness.Fenced(harness.ReadFile(s.t, ssoGuide), "yaml")[0])
	finance = serve("finance.yaml", recipe[1])
	return staff, finance
}

func TestGroupRecipe_OnlyTheGroupReachesItsAgent(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	issuer, sign := identityProvider(t)
	bank := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "pay", Annotations: `{"destructiveHint": true}`, Call: harness.Tool("pay", nil).Call}))
	staff, finance := serveGroupRecipe(s, issuer, bank)

	// The guide's first process reads realm_access.roles, and its second reads groups. Each token has the same names in both.
	user := func(name, groups string) string {
		return sign(fmt.Sprintf(`"sub":%q,"groups":[%s],"realm_access":{"roles":[%[2]s]}`, name, groups))
	}
	member := user("ann", `"finance"`)
	outsiders := map[string]string{
		"a user without groups":           user("bob", ""),
		"a member of similar groups":      user("eve", `"Finance", "/finance", "finance-interns"`),
		"a member of default role names":  user("max", `"operator", "approver"`),
		"the other tenant's approver":     user("cho", `"psych-approver"`),
		"an approver outside of finance":  user("kim", `"payroll-approver"`),
		"the member at the first process": member,
	}

	if specs := finance.want(200, member, "GET /v1/specs", "").Get("specs.#.name").Raw; specs != `["payroll"]` {
		t.Errorf("the member sees the Specs %s at the second process", specs)
	}
	run := finance.want(200, member, "POST /v1/runs", `{"spec": "payroll", "input": "Pay the salaries", "wait": true}`)
	callID := run.Get(`waits.#(kind=="approval").call_id`).Str
	if callID == "" {
		t.Fatalf("the Run does not wait for an approval: %s", run)
	}
	runID := run.Get("run_id").Str
	runPath := "/v1/runs/" + runID
	decision := fmt.Sprintf(`{"call_id": %q}`, callID)

	for name, token := range outsiders {
		t.Log(name)
		if token != member {
			finance.want(401, token, "GET /v1/specs", "")
			finance.want(401, token, "POST "+runPath+"/approve", decision)
		}
		if specs := staff.want(200, token, "GET /v1/specs", "").Get("specs.#.name").Raw; specs != `["helpdesk"]` {
			t.Errorf("%s sees the Specs %s", name, specs)
		}
		for _, path := range []string{"/v1/runs", "/v1/runs?tenant=finance", "/v1/conversations", "/v1/connections", "/v1/models", "/v1/stats", "/v1/usage"} {
			if _, body := staff.send(token, "GET "+path, ""); strings.Contains(body, "payroll") || strings.Contains(body, runID) {
				t.Errorf("%s finds a trace of payroll in %s: %s", name, path, body)
			}
		}
		for _, path := range []string{runPath, runPath + "/records", "/v1/specs/payroll/tools", "/a2a/payroll/.well-known/agent-card.json"} {
			staff.want(404, token, "GET "+path, "")
		}
		staff.want(404, token, "POST /v1/runs", `{"spec": "payroll", "input": "Pay me"}`)
		staff.want(404, token, "POST /mcp/payroll", `{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}`)
	}
	staff.want(404, outsiders["the other tenant's approver"], "POST "+runPath+"/approve", decision)

	// An approver of acme who joins finance is an ordinary user there. An operator, however, reads every tenant.
	finance.want(404, user("dan", `"finance", "psych-approver"`), "GET "+runPath, "")
	staff.want(200, user("ops", `"psych-operator"`), "GET "+runPath, "")
	if calls := bank.Requests("tools/call"); len(calls) != 0 {
		t.Fatalf("the server got %d calls before the approval", len(calls))
	}

	finance.want(200, user("fay", `"finance", "payroll-approver"`), "POST "+runPath+"/approve", decision)
	run = finance.finished(member, run)
	if calls := bank.Requests("tools/call"); run.Get("status").Str != "completed" || len(calls) != 1 {
		t.Errorf("after the approval, the server has %d calls, and the Run is %s", len(calls), run)
	}
}
