package rulecheck_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/tenant/rulecheck"
	"github.com/psych-systems/psych-go/spec"
)

const everyKind = `
name: desk
model: m
code_execution: {}
client_tools: true
mcp_servers: [{name: shop, url: 'https://example.com/shop', allow: [refund, "list_*"]}]
agents:
  - name: researcher
    description: d
    spec:
      model: m
      agents:
        - name: reader
          description: d
          spec: {model: m, ask_user: true, tools: [lookup], peers: [{name: billing, url: 'https://example.com/a'}]}`

func warningsOf(t *testing.T, text string, specs ...spec.Version) []string {
	t.Helper()
	c, err := config.Parse("c.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	warnings := rulecheck.Process(c.ApprovalRules(), specs)
	for name, tenant := range c.Tenants {
		warnings = append(warnings, rulecheck.Tenant("tenant", name, registry.TenantSettings(tenant), c.ApprovalRules(), specs)...)
	}
	return warnings
}

func TestWarnings(t *testing.T) {
	version, err := spec.Parse("desk.yaml", []byte(everyKind))
	if err != nil {
		t.Fatal(err)
	}
	const names = "[shop__refund, shop__list_orders, researcher, reader, lookup, ask_user, client__locate, billing__ask]"
	rule := func(fields string) string { return "rules: [{name: r, " + fields + "}]" }
	deny := func(when string) string { return rule(`then: deny, when: "` + when + `"`) }
	// An empty string means that there is no warning.
	for text, want := range map[string]string{
		rule("then: ask, tools: " + names):                                        "",
		"labels: {a: " + names + "}\napprovals: {always: " + names + "}":          "",
		rule("then: ask, tools: [run_code, call_tool, read_tool_output]"):         "",
		deny("tool.kind == 'peer' && tool.server == 'billing'"):                   "",
		deny("tool == 'reader' && tool.class == 'read-only'"):                     "",
		rule("then: allow, tools: [shop__refund], when: 'args.n < 5'"):            "",
		"rules: [{name: a, then: deny}, {name: b, then: ask, tools: [run_code]}]": "",

		rule("then: ask, tools: [refund]"):                        "write SERVER__refund",
		rule("then: ask, tools: [shop__delete]"):                  "matches no tool",
		rule("then: ask, tools: [billing__refund]"):               "matches no tool",
		rule("then: ask, tools: ['run_*']"):                       "matches only run_code",
		"approvals: {always: ['list_*']}":                         "matches only list_tools",
		"approvals: {always: [refund]}":                           "matches no tool",
		"approvals: {never: [run_code]}":                          "only rules apply",
		"labels: {a: ['read_tool*']}":                             "matches only read_tool_output",
		"trusted_tools: [shop__refund, lookup]":                   "",
		"trusted_tools: [researcher]":                             "only the tools of MCP servers and host tools",
		"trusted_tools: [shop__refund]\nlabels: {a: ['shop__*']}": "has the label a",
		"labels: {a: []}":                                         "lists no tools",

		deny("tool.class == 'readonly'"):                          `"readonly", but the classes are`,
		deny("'readonly' != tool.class"):                          `"readonly", but the classes are`,
		deny("tool.class in ['write', '@destructive']"):           `"@destructive", but the classes are`,
		deny("['agent'].exists(k, k == tool.kind)"):               `"agent", but the kinds are server, peer`,
		deny("labels.exists(l, l == 'privat')"):                   `the label "privat"`,
		deny("tool.server == 'shpo'"):                             "the server of no tool",
		deny("tool == 'shop__*'"):                                 "only tools takes patterns",
		deny("tool.name == 'refund'"):                             "which is no tool",
		deny("tool == 'run_code'"):                                "its tools does not list",
		deny("tool.kind == 'run_code'"):                           "as in tools: [run_code]",
		deny("tool.class.startsWith('read_') && args.a"):          "true for no call",
		deny("tool.kind == 'sub-agent' && tool.class == 'write'"): "true for no call",
		deny("args.n > 100 && args.n < 50"):                       "true for no call",

		rule(`then: ask, tools: [researcher], when: "tool.kind == 'server'"`):              "true for no call",
		rule(`then: ask, tools: ['shop__*'], when: "tool.server == 'billing'"`):            "true for no call",
		rule("then: allow, tools: [researcher]"):                                           "its calls need none",
		rule("then: allow, tools: [call_tool]"):                                            "its calls need none",
		rule(`then: allow, when: "tool.class == 'read-only'"`):                             "its calls need none",
		rule("then: allow") + "\napprovals: {selectors: []}":                               "that list is empty",
		rule("then: allow, tools: [lookup]") + "\napprovals: {always: [lookup]}":           "first by approvals.always",
		"rules: [{name: a, then: deny, when: args.a}, {name: b, then: ask, when: args.a}]": "first by the rule a",

		"tenants: {acme: {" + deny("scope.tenant == 'globex'") + "}}":                                    "true for no call",
		"tenants: {'*': {" + deny("scope.tenant == 'globex'") + "}}":                                     "",
		"tenants: {acme: {allow: {shop: ['list_*']}, " + rule("then: ask, tools: [shop__refund]") + "}}": "that the tenant may use",
		"tenants: {acme: {allow: {shop: ['re*']}, " + rule("then: ask, tools: [shop__refund]") + "}}":    "",
		rule("then: deny") + "\ntenants: {acme: {rules: [{name: own, then: ask, tools: [researcher]}]}}": "first by the rule r",
	} {
		got := warningsOf(t, text, version)
		if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestWarnings_WithoutSpecs(t *testing.T) {
	got := warningsOf(t, `rules:
  - {name: any, tools: [researcher, shop__refund, run_code], when: "tool.server == 'shop' || tool == 'researcher'", then: ask}
  - {name: serverless, tools: [researcher], when: "tool.kind == 'server'", then: ask}`)
	if want := []string{"rules: the rule serverless has no effect, because its condition is true for no call of its tools"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTenant_LimitsItsWork(t *testing.T) {
	var names []string
	for i := range 20_000 {
		names = append(names, fmt.Sprint("tool", i))
	}
	version, err := spec.New(spec.Spec{Name: "large", Model: spec.Model{Model: "m"}, Tools: names})
	if err != nil {
		t.Fatal(err)
	}
	settings := policy.Tenant{Rules: []approval.Rule{
		{Name: "complex", Then: "deny", When: "[1]" + strings.Repeat(".map(a,{a:a})", 15) + ".size() > 0"},
		{Name: "long", Then: "deny", Tools: names},
	}}
	got := rulecheck.Tenant("rules", "acme", settings, approval.Rules{}, []spec.Version{version})
	if len(got) != 2 || !strings.Contains(got[0], "complex fails closed, because when is too complex") || !strings.Contains(got[1], "not checked") {
		t.Errorf("warnings = %.500q", got)
	}
}

func TestWarnings_PathThatIsNotNormalized(t *testing.T) {
	version, err := spec.Parse("desk.yaml", []byte(everyKind+"\nfiles: true"))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ tool, when, want string }{
		{"read_file", `args.path.startsWith('/files/給与\u3000明細/')`, `write "/files/給与 明細/"`},
		{"write_file", `args.path in ['/files/a', '/files/Geha\u0308lter']`, `write "/files/Gehälter"`},
		{"write_file", `args.path == '/files/Gehälter' && args.content.contains('\u3000')`, ""},
		{"shop__refund", `args.path == '/files/Geha\u0308lter'`, ""},
	} {
		got := warningsOf(t, fmt.Sprintf(`rules: [{name: r, then: deny, tools: [%s], when: "%s"}]`, test.tool, test.when), version)
		if (len(got) == 0) != (test.want == "") || !strings.HasSuffix(strings.Join(got, "\n"), test.want) {
			t.Errorf("%s: got %q, want %q", test.when, got, test.want)
		}
	}
}
