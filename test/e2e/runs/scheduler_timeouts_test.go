package runs_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// startWithTimeouts starts a Run under a configuration file that sets the given timeouts.
func startWithTimeouts(t testing.TB, timeouts string, server spec.Server) (*psych.Runtime, *psych.Run) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "config.yaml")
	check(t, os.WriteFile(path, []byte("timeouts: {"+timeouts+"}"), 0o600))
	loaded, err := deployment.Load(path)
	check(t, err)
	runtime := newSchedulerRuntime(t, writesOnce, loaded.Options())
	run, err := runtime.Start(t.Context(), acme, agent(t, server), "go")
	check(t, err)
	return runtime, run
}

// slowServer delays its responses to one method.
func slowServer(t testing.TB, method string, delay time.Duration) spec.Server {
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(mcptest.Tool{Name: "write"}))
	server.On(method, mcptest.Delay(delay))
	return spec.Server{Name: "crm", URL: server.URL()}
}

func TestTimeouts_ShortConnectTimeoutFailsRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		for _, method := range []string{"initialize", "tools/list"} {
			_, run := startWithTimeouts(t, "connect: 500ms", slowServer(t, method, 20*time.Second))
			wantState(t, run, journal.StateFailed)
		}
	})
}

func TestTimeouts_LongConnectTimeoutAllowsSlowServer(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, run := startWithTimeouts(t, "connect: 3m", slowServer(t, "initialize", 66*time.Second))
		_, err := run.Wait(t.Context()) // outlasts the timeout of wantWritten
		check(t, err)
		wantWritten(t, run)
	})
}

func TestTimeouts_CallTimeoutEndsSlowCall(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, run := startWithTimeouts(t, "call: 2s", slowServer(t, "tools/call", 20*time.Second))
		if calls := entries[journal.ToolCallFinished](run); len(calls) != 1 || calls[0].Outcome == journal.OutcomeOK {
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
		runtime, run := startWithTimeouts(t, "idle: 1s", newServer(t, func() {}))
		wantWritten(t, run)
		harness.WaitUntil(t, "the connection closes", func() bool {
			open, err := runtime.Connections(t.Context(), "")
			return err == nil && len(open) == 0
		})
	})
}
