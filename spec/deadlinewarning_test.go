package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

func TestWarnings_NameASubAgentsLongerDeadline(t *testing.T) {
	const tree = `{name: a, model: m, limits: {%s}, agents: [{name: b, description: B, spec:
  {model: m, limits: {%s}, agents: [{name: c, description: C, spec: {model: m, limits: {%s}}}]}}]}`
	for _, test := range []struct{ root, child, leaf, want string }{
		{"deadline: 5m", "", "", ""},
		{"deadline: 1h", "deadline: 1h", "deadline: 30m", ""},
		{"", "deadline: 30m", "", "agents[0].spec.limits.deadline is 30m0s"},
		{"deadline: 5m", "deadline: 10m", "", "agents[0].spec.limits.deadline is 10m0s"},
		{"deadline: 1h", "", "deadline: 30m", "agents[0].spec.agents[0].spec.limits.deadline is 30m0s"},
	} {
		version, err := spec.Parse("a.yaml", fmt.Appendf(nil, tree, test.root, test.child, test.leaf))
		if err != nil {
			t.Fatal(err)
		}
		if got, _, _ := strings.Cut(strings.Join(version.Warnings(), "\n"), ","); got != test.want {
			t.Errorf("%+v has the warnings %q", test, version.Warnings())
		}
	}
}
