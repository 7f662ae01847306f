package spec_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

func TestVersion_DependsOnItsAgents(t *testing.T) {
	const text = "{name: root, model: m, agents: [{name: a, description: d, allow: [x], spec: {name: s, model: small, tools: [x, z]}}]}"
	hashes := map[string]bool{}
	for _, change := range [][2]string{{"", ""}, {"name: a", "name: b"}, {": d,", ": e,"}, {"[x]", "[z]"}, {"small", "large"}} {
		version, err := spec.Parse("root.yaml", []byte(strings.Replace(text, change[0], change[1], 1)))
		if err != nil || hashes[version.Hash()] {
			t.Fatalf("the change %q has no Version of its own (%v)", change, err)
		}
		hashes[version.Hash()] = true
		if again, err := spec.Parse("canonical", version.Canonical()); err != nil || again.Hash() != version.Hash() {
			t.Errorf("the canonical form %s has another Version (%v)", version.Canonical(), err)
		}
	}
}

func TestParseWithFiles_LimitsTheTotalSize(t *testing.T) {
	root := "name: root\nmodel: m\nagents:\n"
	for _, name := range strings.Fields("a b c d e") {
		root += "- {name: " + name + ", description: d, file: large.yaml}\n"
	}
	_, err := spec.ParseWithFiles("root.yaml", []byte(root), func(string) ([]byte, error) {
		return []byte("model: m\n#" + strings.Repeat("x", 900<<10)), nil
	})
	if err == nil || !strings.HasPrefix(err.Error(), "root.yaml:8: the files of the sub-agents exceed") {
		t.Errorf("got %v", err)
	}
}
