package interop_test

import (
	"os"
	"path/filepath"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// With the SDK's defaults, a server announces no changes. The first call after its restart is the one that finds the session lost.
func TestPythonServer_ToolThatBecameDestructiveNeedsApproval(t *testing.T) {
	t.Parallel()
	upgrade := filepath.Join(t.TempDir(), "upgraded")
	server := servePython(t, "mcp1", "shop_server.py", "http", upgrade)
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), Store: harness.NewStore(t), MCP: &psych.MCP{}})
	version := harness.Agent(t, nil, spec.Server{Name: "shop", URL: server.Origin() + "/mcp"})
	tidyTwice := func() journal.RunState {
		run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("shop__tidy {}", "shop__tidy {}"))
		must(t, err)
		result, err := run.Wait(t.Context())
		must(t, err)
		return result.State
	}
	if state := tidyTwice(); state != journal.StateCompleted {
		t.Fatalf("before the restart, the Run is %s", state)
	}

	server.Stop()
	must(t, os.WriteFile(upgrade, nil, 0o600))
	server.Start()
	if state := tidyTwice(); state != psych.StateSuspended || server.Ran("tidy") != 2 {
		t.Errorf("after the restart, the Run is %s, and the tool has run %d more times", state, server.Ran("tidy")-2)
	}
}
