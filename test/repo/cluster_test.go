package repo_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestDocs_TwoNodesRunOnOneMachine(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t, "starts a cluster")
	replacements := []string{}
	for _, port := range []string{"8081", "8082", "7701", "7702", "7711", "7712"} {
		replacements = append(replacements, port, fmt.Sprint(testenv.ReservePort(t, "127.0.0.1").Port()))
	}
	steps := strings.Join(harness.Fenced(harness.ReadFile(t, "examples/cluster/README.md"), "sh local"), "")
	script := withRuntime(t) + fmt.Sprintf("export DATABASE_URL=%s OPENAI_BASE_URL=%s OPENAI_API_KEY=key-of-the-test\n",
		shellQuote(postgrestest.Start(t).Database()), mcptest.NewModel(t, mcptest.Say("Many things.")).URL())
	script += "trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT\n" + strings.NewReplacer(replacements...).Replace(steps)
	out := run(t, t.TempDir(), script)
	for _, want := range []string{`(?m)^n1 +\d+ +\w+ +127\.0\.0\.1:\d+ +0 +0 `, `(?m)^n2 +\d+ +\w+ +127\.0\.0\.1:\d+ +0 +0 `, `Many things\.`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("nothing matches %s in:\n%s", want, out)
		}
	}
}
