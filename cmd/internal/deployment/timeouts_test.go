package deployment_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// startWithTimeouts starts a Run under a configuration file that sets the given timeouts.
func startWithTimeouts(t testing.TB, timeouts string, server spec.Server) (*psych.Runtime, *psych.Run) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config.yaml")
	testfail.On(t, os.WriteFile(path, []byte("timeouts: {"+timeouts+"}"), 0o600))
	loaded, err := deployment.Load(path)
	testfail.On(t, err)
	options := loaded.Options()
	options.Model = psych.UseModel(harness.ScriptFollower{})
	options.Approvals = harness.NoApprovals
	runtime := harness.Start(t, options.Options)
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, server), harness.Steps("crm__write {}"))
	testfail.On(t, err)
	return runtime, run
}

// slowServer delays its responses to one method.
func slowServer(t testing.TB, method string, delay time.Duration) spec.Server {
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(mcptest.Tool{Name: "write"}))
	server.On(method, mcptest.Delay(delay))
	return spec.Server{Name: "crm", URL: server.URL()}
}

// outcomes waits for a Run, and returns its state and the outcomes of its calls.
func outcomes(t testing.TB, run *psych.Run) (state journal.RunState, calls []journal.Outcome) {
	t.Helper()
	result, _ := run.Wait(t.Context()) // the state tells whether it failed
	for record := range run.Records() {
		if call, ok := record.Entry.(journal.ToolCallFinished); ok {
			calls = append(calls, call.Outcome)
		}
	}
	return result.State, calls
}

func wantWritten(t testing.TB, run *psych.Run) {
	t.Helper()
	if state, calls := outcomes(t, run); state != journal.StateCompleted || len(calls) != 1 || calls[0] != journal.OutcomeOK {
		t.Errorf("the Run is %s with the calls %v, want one that succeeded", state, calls)
	}
}

func TestTimeouts_ShortConnectTimeoutFailsRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for _, method := range []string{"initialize", "tools/list"} {
			_, run := startWithTimeouts(t, "connect: 500ms", slowServer(t, method, 20*time.Second))
			if state, _ := outcomes(t, run); state != journal.StateFailed {
				t.Errorf("the Run is %s, want it to fail", state)
			}
		}
	})
}

func TestTimeouts_LongConnectTimeoutAllowsSlowServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, run := startWithTimeouts(t, "connect: 3m", slowServer(t, "initialize", 66*time.Second))
		wantWritten(t, run)
	})
}

func TestTimeouts_CallTimeoutEndsSlowCall(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, run := startWithTimeouts(t, "call: 2s", slowServer(t, "tools/call", 20*time.Second))
		if _, calls := outcomes(t, run); len(calls) != 1 || calls[0] == journal.OutcomeOK {
			t.Errorf("calls = %+v, want one that timed out", calls)
		}
	})
}

func TestTimeouts_SpecOverridesCallTimeout(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := slowServer(t, "tools/call", 500*time.Millisecond)
		server.Timeout = time.Minute
		_, run := startWithTimeouts(t, "call: 1ms", server)
		wantWritten(t, run)
	})
}

func TestTimeouts_IdleTimeoutClosesConnection(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime, run := startWithTimeouts(t, "idle: 1s", slowServer(t, "tools/call", 0))
		wantWritten(t, run)
		harness.WaitUntil(t, "the connection closes", func() bool {
			open, err := runtime.Connections(t.Context(), "")
			return err == nil && len(open) == 0
		})
	})
}
