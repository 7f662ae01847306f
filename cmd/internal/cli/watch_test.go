package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/spec"
)

// saveFile writes a file and creates its directory. It deletes the file if text is "".
func saveFile(t *testing.T, path, text string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if text == "" {
		err = os.Remove(path)
	} else if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestWatcher_PublishesValidEditsOnly(t *testing.T) {
	const agent = "name: agent\nmodel: m\ninstructions_file: text/prompt.md\nskills: [skills]\n"
	skill := func(name, body string) string { return "---\nname: " + name + "\ndescription: Helps.\n---\n" + body }
	testenv.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		for name, text := range map[string]string{"agent.yaml": agent, "text/prompt.md": "Help.", "skills/one/SKILL.md": skill("one", "Do it.")} {
			saveFile(t, filepath.Join(dir, name), text)
		}
		accept := func(spec.Version) error { return nil }
		specs, err := deployment.LoadSpecs(dir, accept)
		if err != nil {
			t.Fatal(err)
		}
		watcher := specs.Watch(accept)
		for _, edit := range []struct{ file, text, change, err string }{
			{file: "text/prompt.md", text: "Help more.", change: "published agent as Version"},
			{file: "skills/one/SKILL.md", text: skill("one", "Do it well."), change: "published agent"},
			{file: "skills/one/notes/new.md", text: "Details.", change: "published agent"},
			{file: "skills/vendor/two/SKILL.md", text: skill("two", "Do it."), change: "published agent"},
			{file: "agent.yaml", text: "name: agent\nmodel: {mod", err: "agent.yaml:2"},
			{file: "agent.yaml", text: agent, change: "match the published Specs"},
			{file: "skills/one/SKILL.md", text: "---\nname: o", err: "would lose the skill one"},
			{file: "skills/one/SKILL.md", text: skill("one", "Do it well."), change: "match the published Specs"},
			{file: "text/prompt.md", err: "prompt.md"},
			{file: "text/prompt.md", text: "Help again.", change: "published agent"},
			{file: "skills/vendor/two/SKILL.md", change: "published agent"},
			{file: "other.yaml", text: "name: other\nmodel: m", change: "published other"},
			{file: "other.yaml", text: "name: other\nmodel: m\noutput_schema: {properties: {a: {}, b: {}}}", change: "published other as Version"},
			{file: "other.yaml", text: "name: other\nmodel: m\noutput_schema: {properties: {b: {}, a: {}}}", change: "output_schema in a new order"},
			{file: "other.yaml", change: "stopped publishing other"},
		} {
			saveFile(t, filepath.Join(dir, edit.file), edit.text)
			changes, err := watcher.Poll(t.Context())
			if !strings.Contains(strings.Join(changes, "\n"), edit.change) || (err != nil) != (edit.err != "") || err != nil && !strings.Contains(err.Error(), edit.err) {
				t.Fatalf("%+v: got %q, %v", edit, changes, err)
			}
			if changes, err := watcher.Poll(t.Context()); changes != nil || err != nil {
				t.Fatalf("%+v: the second poll reported %q, %v", edit, changes, err)
			}
		}
	})
}

func TestServe_WatchKeepsLastGoodVersion(t *testing.T) {
	t.Parallel()
	dir := directoryOf(t, map[string]string{"tokens.yaml": opensesame, "agent.yaml": "name: agent\nmodel: first\n", "runtime.yaml": "specs: agent.yaml\n" +
		"model: {api: openai, base_url: 'https://model.example.com'}\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}\n"})
	s := startServe(t, dir, "--watch")
	t.Cleanup(func() { _ = s.Wait() })
	published := func() string { return s.request("GET", "/v1/specs", "").Get("specs.0.version").String() }
	first := published()

	saveFile(t, filepath.Join(dir, "agent.yaml"), "name: agent\nmodel: second\ntools: [missing]\n")
	if line := s.awaitLine("the edit was not applied"); !strings.Contains(line, `host tool "missing"`) || published() != first {
		t.Errorf("after an invalid edit, Version %s is published instead of %s: %s", published(), first, line)
	}
	saveFile(t, filepath.Join(dir, "agent.yaml"), "name: agent\nmodel: second\n")
	if line := s.awaitLine("published agent"); published() == first || !strings.Contains(line, published()[:12]) {
		t.Errorf("after a valid edit, Version %s is published: %s", published(), line)
	}
}
