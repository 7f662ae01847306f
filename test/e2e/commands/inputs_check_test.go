package commands_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/spec"
)

const deskSpec = "name: a\nmodel: m\nmcp_servers: [{name: desk, url: 'https://example.com/', credential: token, allow: [find, 'list_*']}]\n"

func TestCheck_ValidatesSeveralFilesTogether(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{"specs/a.yaml": deskSpec, "specs/b.yml": "name: b\nmodel: m", "runtime.yaml": "specs: specs\nmodel: {}"})
	line := strings.TrimSuffix(p.run(0, "check", "specs/a.yaml"), "\nruntime: ok\n") + "  specs/a.yaml\n"
	for _, args := range []string{"specs", "specs/a.yaml specs/b.yml", "runtime.yaml", "--config runtime.yaml", "."} {
		contains(t, p.run(0, strings.Fields("check "+args)...), line, "  specs/b.yml\n")
	}
	p.write("specs/b.yml", "name: b\nmodel: {model: m, endpoint: none}")
	contains(t, p.run(1, "check", "."), `specs/b.yml: model endpoint "none"`)
	p.write("specs/b.yml", "name: b\nmodel: m\nmcp_servers: [{name: s, launcher: none}]")
	contains(t, p.run(1, "check", "."), `launcher "none" is not defined`)
	p.write("specs/b.yml", deskSpec)
	contains(t, p.run(2, "check", "."), `"a"`)
	p.write("specs/b.yml", "name:\nmodel: m")
	p.write("specs/c.yml", "name: [")
	contains(t, p.run(2, "check", "specs"), line, "b.yml:1: name is required", "c.yml:1: invalid YAML")
	p.run(0, "check", "specs/a.yaml", "--config", "runtime.yaml")
	contains(t, p.run(2, "check", t.TempDir()), "found no Spec")
}

func TestCheck_WarnsAboutUnmatchedRules(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{"a.yaml": deskSpec + "code_execution: {bindings: [desk__find, typo1__*]}", "runtime.yaml": `
approvals: {always: [desk__find, "desk__l*", desk__list_all, "de*", desk__typo2, "typo3__*"], never: [desk__find]}
authorization: {"https://EXAMPLE.com": {}, "https://example.com/typo4": {}}
tenants:
  acme: {allow: {desk: ["*"], typo5: [x]}, specs: [a, typo6], credentials: {token: ["https://example.com"], typo7: []}}`})
	output := p.run(0, "check", "a.yaml", "--config", "runtime.yaml")
	if strings.Count(output, "warning") != 7 || strings.Count(output, "typo") != 7 {
		t.Errorf("want a warning for each typo:\n%s", output)
	}
}

func TestSchemas_AgreeWithParsers(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	p.run(0, "init")
	examples := []string{p.read("agent.yaml"), p.read("runtime.yaml"), "x-a: 1\ncatalogue: {max_response_bytes: 16MiB, budget_chars: '${N:-1}'}"}
	pages, _ := filepath.Glob(testenv.Path("docs", "*", "*.md"))
	applications, _ := filepath.Glob(testenv.Path("examples", "*", "README.md"))
	for _, page := range append(pages, applications...) {
		text, err := os.ReadFile(page)
		check(t, err)
		for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(text, -1) {
			examples = append(examples, string(block[1]))
		}
	}
	for name, parse := range map[string]func([]byte) error{
		"spec":   func(data []byte) error { _, err := spec.Parse("f", data); return err },
		"config": func(data []byte) error { _, err := config.Parse("f", data); return err },
		"case":   func(data []byte) error { _, _, err := evalcase.Parse("f", data); return err },
	} {
		var schema jsonschema.Schema
		check(t, json.Unmarshal([]byte(p.run(0, "schema", name)), &schema))
		resolved, err := schema.Resolve(nil)
		check(t, err)
		checked := 0
		for _, example := range examples {
			var value map[string]any
			if _, err := strictyaml.Decode("f", []byte(example), &value); err != nil || parse([]byte(example)) != nil {
				continue
			}
			checked++
			check(t, resolved.Validate(value))
			if value["model"] = map[string]any{"typo": 1}; resolved.Validate(value) == nil {
				t.Errorf("the %s schema accepts an unknown field", name)
			}
		}
		if checked < 3 {
			t.Errorf("only %d examples of a %s", checked, name)
		}
	}
}
