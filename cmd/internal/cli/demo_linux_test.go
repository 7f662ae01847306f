package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestDemo_CleansUpWhenItIsStopped(t *testing.T) {
	testenv.Heavy(t, "starts processes")
	t.Parallel()
	for name, test := range map[string]struct {
		stop     func(demo, worker int, output io.Closer) error
		wantCode int
		wantText string
	}{
		"Ctrl-C": {
			func(demo, _ int, _ io.Closer) error { return syscall.Kill(-demo, syscall.SIGINT) },
			exitInterrupted, "runtime: interrupted",
		},
		"closed terminal": {
			func(demo, _ int, _ io.Closer) error { return syscall.Kill(demo, syscall.SIGHUP) },
			exitFailed, "runtime: ",
		},
		"closed pipe": {
			func(_, _ int, output io.Closer) error { return output.Close() },
			exitFailed, "cannot write to standard output",
		},
		"dead worker": {
			func(_, worker int, _ io.Closer) error { return syscall.Kill(worker, syscall.SIGKILL) },
			exitFailed, "the worker process ended unexpectedly (signal: killed)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			temporary := t.TempDir()
			var errs strings.Builder
			demo := exec.CommandContext(t.Context(), "runtime", "demo")
			demo.Env = append(os.Environ(), "TMPDIR="+temporary)
			demo.Stderr = &errs
			demo.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			output, err := demo.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := demo.Start(); err != nil {
				t.Fatal(err)
			}
			worker := awaitDemoWorker(t, output)
			if err := test.stop(demo.Process.Pid, worker, output); err != nil {
				t.Fatal(err)
			}
			_ = demo.Wait()
			if code := demo.ProcessState.ExitCode(); code != test.wantCode || !strings.Contains(errs.String(), test.wantText) {
				t.Errorf("the demo exited with %d and printed %q", code, errs.String())
			}
			if syscall.Kill(worker, 0) == nil {
				t.Error("the worker is still running")
			}
			if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
				t.Errorf("the temporary directory has %v, %v", left, err)
			}
		})
	}
}

// awaitDemoWorker reads the demo's output until its worker has made a call, and returns the worker's process ID.
func awaitDemoWorker(t *testing.T, output io.Reader) (pid int) {
	t.Helper()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if pid == 0 {
			_, _ = fmt.Sscanf(lines.Text(), " worker process %d", &pid) // fails for the other lines
		} else if strings.Contains(lines.Text(), "find_order(") {
			return pid
		}
	}
	t.Fatal("the demo's worker made no call")
	return 0
}
