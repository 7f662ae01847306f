//go:build unix

package runtimecmd_test

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/cmd/runtimecmd"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// A signal that is ignored stays so until a handler is installed for it. Ignoring one cannot be undone, so the test runs in a
// process of its own.
func TestOpen_InstallsNoSignalHandler(t *testing.T) {
	t.Parallel()
	const inChild = "PSYCH_TEST_IGNORES_SIGNALS"
	if os.Getenv(inChild) == "" {
		testenv.Gate(t, "starts a process")
		binary, err := os.Executable()
		testfail.On(t, err)
		child := exec.CommandContext(t.Context(), binary, "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1")
		if output, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, output)
		}
		return
	}

	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE, syscall.SIGCHLD}
	signal.Ignore(signals...)
	const settings = `
audit: {file: "-"} # the command catches SIGPIPE for this feed
http: {listen: "127.0.0.1:0", tokens: tokens.yaml}
`
	service := open(t, writeProject(t, t.TempDir(), settings), runtimecmd.OpenOptions{})
	testfail.On(t, ask(t, service))
	testfail.On(t, service.Reload(t.Context()))
	for _, ignored := range signals {
		if !signal.Ignored(ignored) {
			t.Errorf("the service handles the signal %q", ignored)
		}
	}
}
