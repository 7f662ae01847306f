package policy_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func TestPatterns_MatchShortenedName(t *testing.T) {
	const alias, tool = "io_github_ExampleCorpTools_example-devtools-mcp", "list_network_requests"
	public := narrow.PublicName(alias, tool)
	if strings.HasPrefix(public, alias+"__") {
		t.Fatalf("%s is not shortened", public)
	}
	server := mcptest.NewServer(t, mcptest.Tools(withAnyArguments(harness.Tool(tool, nil))))
	version := harness.Agent(t, nil, spec.Server{Name: alias, URL: server.URL(), Preload: new(true)})
	n := startNode(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Model: harness.ByInput()}, map[string]spec.Version{"agent": version})
	for file, want := range map[string]string{
		"approvals: {always: ['" + alias + "__*']}":                                            "ask @always",
		"approvals: {always: [" + alias + "__" + tool + "]}":                                   "ask @always",
		"approvals: {always: [" + public + "]}":                                                "ask @always",
		"rules: [{name: a, tools: ['" + alias + "__list_*'], then: deny}]":                     "deny a",
		"rules: [{name: b, when: \"tool == '" + alias + "__" + tool + "'\", then: deny}]":      "deny b",
		"approvals: {always: ['" + alias + "__get_*', '" + alias + "2__*', 'io_github__*']}\n": "allow @default",
	} {
		parsed, err := config.Parse("runtime.yaml", []byte(file))
		check(t, err)
		check(t, n.runtime.Reload(nil, approval.Rules{Always: parsed.Approvals.Always, Custom: parsed.Rules}, harness.Loopback))
		before := len(server.Requests(mcptest.CallOf(tool)))
		byModel := n.decision(n.run(version, public))
		n.call(client{token: "ann", spec: "agent"}, public, "{}")
		byClient := n.decision(n.newestRun())
		if sent := len(server.Requests(mcptest.CallOf(tool))) - before; byModel != want || byClient != want || (sent > 0) != (want == "allow @default") {
			t.Errorf("%s: the model got %q, the gateway %q, and the server %d calls; want %q", file, byModel, byClient, sent, want)
		}
	}
}

func TestConfig_LocatesInvalidCondition(t *testing.T) {
	const rules = "\n    - {name: fine, then: ask}\n    - name: broken\n      then: deny\n      when: %q\n"
	for when, want := range map[string]string{
		"args.amount <=":      "Syntax error",
		"arguments.amount":    "arguments",
		"scope.tenant > 1":    "overload",
		"scope.tenat == 'a'":  "tenat",
		"scope.tenant + 'a'":  "true or false",
		"tool.matches('(')":   "matches",
		"'a' in labels && 42": "bool",
	} {
		for parent, line := range map[string]int{"rules:": 5, "tenants:\n  acme:\n    rules:": 7} {
			_, err := config.Parse("runtime.yaml", fmt.Appendf([]byte(parent), rules, when))
			for _, part := range []string{fmt.Sprintf("runtime.yaml:%d:", line), `"broken"`, want} {
				if err == nil || !strings.Contains(err.Error(), part) {
					t.Errorf("%s in %q: got %v, want %q", when, parent, err, part)
				}
			}
		}
	}
}

func TestTenantAdmin_OnlyAddsRestrictions(t *testing.T) {
	const (
		ask   = `{name: review, when: "args.amount > 20", then: ask}`
		deny  = `{name: large, when: "args.amount > 50", then: deny}`
		allow = `{name: small, when: "args.amount <= 30", then: allow}`
	)
	s := newShop(t)
	operator := s.runtime.Admin()
	tenantAdmin := operator.As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}})
	_, err := operator.PutTenant(t.Context(), "acme", []byte("{}"), "")
	check(t, err)
	for _, step := range []struct {
		by        admin.Client
		rules     []string
		permitted bool
		// want holds the decisions for the amounts 10, 25 and 60 afterwards.
		want string
	}{
		{tenantAdmin, []string{ask, deny}, true, "ask @selectors, ask review, deny large"},
		{tenantAdmin, []string{ask, deny, allow}, false, "ask @selectors, ask review, deny large"},
		{tenantAdmin, []string{ask}, false, "ask @selectors, ask review, deny large"},
		{operator, []string{ask, deny, allow}, true, "allow small, ask review, deny large"},
		{tenantAdmin, []string{ask, strings.Replace(deny, "50", "70", 1), allow}, false, "allow small, ask review, deny large"},
		{tenantAdmin, []string{ask, deny}, true, "ask @selectors, ask review, deny large"},
	} {
		policy := "rules: [" + strings.Join(step.rules, ", ") + "]"
		_, err := step.by.PutTenant(t.Context(), "acme", []byte(policy), admin.AnyETag)
		if step.permitted && err != nil || !step.permitted && failure.KindOf(err) != failure.KindAccessDenied {
			t.Fatalf("storing %s = %v", policy, err)
		}
		var got []string
		for _, amount := range []int{10, 25, 60} {
			got = append(got, s.decision(s.pay("model", fmt.Sprintf(`{"amount":%d}`, amount), false)))
		}
		if strings.Join(got, ", ") != step.want {
			t.Errorf("after %s: got %q, want %s", policy, got, step.want)
		}
	}
}
