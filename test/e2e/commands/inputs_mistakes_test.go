package commands_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestCheck_NamesTheRealMistake(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	const agent = "name: a\nmodel: m\n"
	for content, want := range map[string]string{
		"store: sqlite:a.db\ntenants: {acme: {allow: }}":          "2: tenants.acme.allow has no value",
		"store: sqlite:a.db\ntenants:\n  acme:\n    allow:":       "4: tenants.acme.allow has no value",
		"store: sqlite:a.db\nspecs: a\nspecs: b":                  `3: duplicate key "specs"`,
		`{"store": "sqlite:a.db", "tenants": {"a": {}, "a": {}}}`: `1: duplicate key "a"`,
		"store: sqlite:a.db\ntenants: {7: {}}":                    "2: a key of tenants must be a string",
		"model:\n  api: openai\n  api: openai":                    `3: duplicate key "api"`,
		"http: {port: 8080}":                                      "as in listen: 127.0.0.1:8080",
		"serve: {host: localhost}":                                "set under http",
		"cluster: {port: 1}":                                      "as in listen: 10.0.0.1:7701",
		"store: sqlite:a.db\nallow_http: true":                    "set it under egress",
		"store: sqlite:a.db\nhttp: {core: {}}":                    `did you mean "cors"?`,
		"store: sqlite:a.db\nhttp: {mode: a}":                     "its fields are",
		"// note\n{\"name\": \"a\"}":                              `comments start with "#"`,
		agent + "max_turns: 3":                                    "set it under limits",
		agent + "name: b":                                         `3: duplicate key "name"`,
		agent + "limits: {max_turns: 12.5}":                       "must be an integer",
		agent + "limits: {max_turns: 12.0000000000000000001}":     "must be an integer",
		agent + "limits: {max_turns: 1e999999999}":                "out of range",
		agent + "limits: {max_turns: 1e30}":                       "out of range",
		agent + "limits: {max_turns: 012.0}":                      "decimal digits",
	} {
		p.write("f.yaml", content)
		contains(t, p.run(2, "check", "f.yaml"), want)
	}
	p.write("f.yaml", "store: sqlite:a.db")
	contains(t, p.run(2, "run", "f.yaml", "--input", "hi"), "f.yaml is a configuration, not a Spec")
}

func TestCheck_AcceptsWholeNumbersInAnyNotation(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{"a.yaml": "name: a\nmodel: m\nlimits: {max_turns: 120}"})
	version := p.run(0, "check", "a.yaml")
	for _, number := range []string{"120.0", "120.", "1.2e2", "1.2E+02", "12e1", "1200e-1"} {
		p.write("a.yaml", `{"name": "a", "model": "m", "limits": {"max_turns": `+number+`}}`)
		contains(t, p.run(0, "check", "a.yaml"), version)
	}
}

func TestProbe_FindsServerOfSubAgent(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
	agent := func(name, settings string) string {
		return fmt.Sprintf("- {name: %s, description: d, spec: {model: m, mcp_servers: [{name: %[1]s, url: %q, %s}]}}\n", name, server.URL(), settings)
	}
	root := "name: a\nmodel: m\nagents:\n" + agent("b", "allow: [find]")
	p := newProject(t, map[string]string{
		"same.yaml": root + agent("c", "optional: true"), "differ.yaml": root + agent("c", "credential: other"),
		"runtime.yaml": "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}",
	})
	contains(t, p.run(0, "probe", server.URL(), "--spec", "same.yaml", "--config", "runtime.yaml"), "lists 1 tool")
	contains(t, p.run(2, "probe", server.URL(), "--spec", "differ.yaml", "--config", "runtime.yaml"), "2 servers with this URL")
}

func TestCheck_WarnsAboutPastedSecrets(t *testing.T) {
	t.Parallel()
	const pasted = "ghp_" + "hunter2Xq7Lm9Zr4Tb8Kd3Vw6Yn1Pc5Hs0Ja" // p.run fails if a command prints it
	p := newProject(t, map[string]string{
		"a.yaml":       "name: a\nmodel: m\nmcp_servers: [{name: s, url: 'https://example.com', credential: " + pasted + "}]",
		"runtime.yaml": "model: {credential: " + pasted + "}\nlaunchers: {l: {command: [sh], env: {KEY: {credential: " + pasted + "}}}}",
	})
	contains(t, p.run(0, "check", "."), "warning: a.yaml: ", "model.credential", `launcher "l": the credential of KEY`)
}
