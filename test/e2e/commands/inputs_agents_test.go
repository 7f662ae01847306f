package commands_test

import (
	"strings"
	"testing"
)

func TestCheck_CoversSubAgentsInFiles(t *testing.T) {
	t.Parallel()
	const root = "name: a\nmodel: m\nlimits: {max_cost: 1}\nagents:\n- name: b\n  description: d\n"
	const including = "model: m\nagents:\n- name: c\n  description: d\n  file: "
	p := newProject(t, map[string]string{
		"a.yaml": root + "  file: sub/b.yaml", "sub/b.yaml": including + "c.yaml", "sub/c.yaml": "model: leaf", "runtime.yaml": "model: {}",
		"inline.yaml": root + "  spec: {model: m, agents: [{name: c, description: d, spec: {model: leaf}}]}",
	})
	// The warnings about runtime.yaml name the file.
	if files, inline := p.run(0, "check", "a.yaml"), p.run(0, "check", "inline.yaml"); files != strings.ReplaceAll(inline, "inline.yaml", "a.yaml") {
		t.Errorf("the output with files is %s, and inline %s", files, inline)
	}
	contains(t, p.run(0, "check", "a.yaml"), "warning: a.yaml cannot work with runtime.yaml: limits.max_cost needs a price")
	contains(t, p.run(0, "tools", "a.yaml"), "\nb ")

	p.write("sub/c.yaml", "model: {model: leaf, endpoint: none}\nmcp_servers: [{name: s, launcher: none}]")
	contains(t, p.run(1, "check", "a.yaml", "--config", "runtime.yaml"), `agent b: agent c: model endpoint "none"`,
		`agent b: agent c: launcher "none"`, `agent b: agent c: limits.max_cost needs a price for model "leaf"`)

	for content, want := range map[string]string{
		including + "../a.yaml":            "sub/c.yaml:5: the Specs include each other in a cycle: a.yaml -> sub/b.yaml -> sub/c.yaml -> a.yaml",
		including + "none.yaml":            "sub/c.yaml:5: the Spec sub/none.yaml does not exist",
		including + "deep.yaml":            "sub/deep.yaml:2: sub-agents can be nested at most 3 levels deep",
		"model: m\nlimits: {max_turns: 0}": "sub/c.yaml:2: max_turns",
		"model: m\n\nunknown: 1":           "sub/c.yaml:3: ",
	} {
		p.write("sub/c.yaml", content)
		p.write("sub/deep.yaml", including+"none.yaml")
		if got := p.run(2, "check", "a.yaml"); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
