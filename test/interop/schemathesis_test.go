package interop_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
)

// Schemathesis generates valid and invalid requests from openapi.yaml. No response may be a 5xx, or differ from the
// document. A generated name almost never exists, so the path parameters name a real Spec and Run.
func TestLargePeer_Schemathesis(t *testing.T) {
	testenv.LargePeer(t, "sends thousands of generated requests")
	env := pythonEnv(t, "schemathesis")
	if !venv.Isolate(t) {
		return
	}
	agent := serveAgent(t)
	run, err := agent.Start(t.Context(), harness.Acme, agent.version, harness.Script([]string{"crm__read {}"}))
	must(t, err)
	harness.Follow(t, run)

	directory := t.TempDir()
	must(t, os.WriteFile(filepath.Join(directory, "schemathesis.toml"), fmt.Appendf(nil, `[parameters]
"path.spec" = "agent"
"path.server" = "crm"
"path.tenant" = "globex"
"path.run" = %q
"path.conversation" = %[1]q
`, run.ID()), 0o600))
	command := env.Command(t, "schemathesis", "run", testenv.Path("httpapi", "openapi.yaml"), "--url", agent.url,
		"--header", "Authorization: Bearer root", "--seed", cmp.Or(os.Getenv(harness.ChaosSeed), "1"),
		"--checks", "not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance,response_schema_conformance",
		"--phases", "examples,coverage,fuzzing", "--max-examples", "10", "--no-shrink", "--continue-on-failure", "--generation-database", "none",
		"--suppress-health-check", "all", "--request-timeout", "60", "--no-color")
	command.Dir = directory
	output, err := command.CombinedOutput()
	if t.Logf("%s", output); err != nil {
		t.Error(err)
	}
}
