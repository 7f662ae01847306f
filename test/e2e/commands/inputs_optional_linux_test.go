package commands_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestRun_SkipsSilentOptionalServerByDefault(t *testing.T) {
	testenv.Gate(t, "waits three seconds for an optional server")
	t.Parallel()
	p := newProject(t, map[string]string{"mcp.json": `{"mcpServers": {"silent": {"command": "sh", "args": ["-c", "while read x; do :; done"]}}}`})
	p.run(0, "init", "--from", "mcp.json")
	p.write("runtime.yaml", strings.NewReplacer("wait_for_start: true", "", "2m", "10m").Replace(p.read("runtime.yaml")))
	p.useModel(mcptest.Say("all done"))
	contains(t, p.onTerminal("run", "--input", "go").exit(0), "silent, which is unavailable", "all done")
}
