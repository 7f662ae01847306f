package clients_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
)

// runScript runs a script of testdata/agents/clients with the nodes' URLs and further arguments.
func (f *protocolFixture) runScript(name string, arguments ...string) {
	directory := npm.Install(f.t, "agentclients", os.DirFS("testdata/agents"))
	script := filepath.Join(npm.Scripts(f.t, directory, os.DirFS("testdata/agents/clients")), name)
	command := exec.CommandContext(harness.Timeout(f.t, 3*time.Minute), "node", append([]string{script, f.nodes[0].url, f.nodes[1].url}, arguments...)...)
	command.Dir = directory
	if output, err := command.CombinedOutput(); err != nil {
		f.t.Fatalf("%s: %v\n%s", name, err, output)
	}
}

func TestA2A_JavaScriptSDK(t *testing.T) {
	f := newProtocolFixture(t)
	f.runScript("a2a.mjs")
	equal(t, "calls", f.ledger.Ran(), [3]int32{1, 1, 0})
}

func TestA2A_LegacyJavaScriptSDK(t *testing.T) {
	f := newProtocolFixture(t)
	f.runScript("a2alegacy.mjs")
	equal(t, "calls", f.ledger.Ran(), [3]int32{1, 1, 0})
}

func TestMCP_TypeScriptSDK(t *testing.T) {
	inRevisions(t, func(t *testing.T, f *protocolFixture, revision string) {
		f.runScript("mcp.mjs", revision)
		equal(t, "calls", f.ledger.Ran(), [3]int32{1, 2, 0})
	})
}
