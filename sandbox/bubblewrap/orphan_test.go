//go:build linux

package bubblewrap_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

// hostBwrap names the variable that makes the test binary act as a host, which runs one program with the given bwrap.
const hostBwrap = "PSYCH_TEST_HOST_BWRAP"

// pausingScript runs bwrap so that it stops after it has created the sandbox's init process, and before it lets that
// process continue. It waits there for a byte from the pipe "block", which never comes. The script reports its own PID
// and then that of init to the pipe "pids", so the host does not learn the latter.
const pausingScript = `#!/bin/sh
cd "${0%%/*}"
exec 9<>block 5>pids
echo $$ >&5
exec %s --userns-block-fd 9 "$@"
`

// While bwrap starts, the sandbox's init process waits for a signal from it, and has no parent-death signal yet. If
// bwrap dies then, alone or with the host, init would wait forever.
func TestRun_LeavesNoProcessIfKilledDuringStart(t *testing.T) {
	if path := os.Getenv(hostBwrap); path != "" {
		_, _ = bubblewrap.New(bubblewrap.Options{Bwrap: path}).Run(t.Context(), sandbox.Program{}, func(sandbox.Call) {})
		return
	}
	usable(t, bubblewrap.Options{})
	for _, victim := range []string{"host", "bwrap"} {
		t.Run(victim, func(t *testing.T) {
			directory := pausingBwrap(t)
			pids, err := os.OpenFile(filepath.Join(directory, "pids"), os.O_RDWR, 0)
			testfail.On(t, err)
			defer pids.Close()
			host := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestRun_LeavesNoProcessIfKilledDuringStart$")
			host.Env = append(os.Environ(), hostBwrap+"="+filepath.Join(directory, "bwrap"))
			testfail.On(t, host.Start())
			t.Cleanup(func() { _ = host.Wait() })

			testfail.On(t, pids.SetReadDeadline(time.Now().Add(time.Minute)))
			reports := json.NewDecoder(pids)
			var bwrapPID int
			testfail.On(t, reports.Decode(&bwrapPID))
			var info struct {
				PID int `json:"child-pid"`
			}
			testfail.On(t, reports.Decode(&info))
			initProcess, err := unix.PidfdOpen(info.PID, 0)
			testfail.On(t, err)
			defer unix.Close(initProcess)

			if victim == "host" {
				testfail.On(t, host.Process.Kill())
			} else {
				testfail.On(t, unix.Kill(bwrapPID, unix.SIGKILL))
			}
			if !exitsSoon(initProcess) {
				t.Error("the sandbox's init process is still running")
				_ = unix.PidfdSendSignal(initProcess, unix.SIGKILL, nil, 0)
			}
		})
	}
}

// pausingBwrap returns a directory with pausingScript, named bwrap, and its pipes. Programs may run as another user, so
// every user has access.
func pausingBwrap(t *testing.T) string {
	t.Helper()
	bwrap, err := exec.LookPath("bwrap")
	testfail.On(t, err)
	directory, err := os.MkdirTemp("", "bwrap")
	testfail.On(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(directory) })
	testfail.On(t, os.Chmod(directory, 0o755))
	testfail.On(t, os.WriteFile(filepath.Join(directory, "bwrap"), fmt.Appendf(nil, pausingScript, bwrap), 0o755))
	for _, name := range []string{"block", "pids"} {
		path := filepath.Join(directory, name)
		testfail.On(t, unix.Mkfifo(path, 0))
		testfail.On(t, os.Chmod(path, 0o666))
	}
	return directory
}

// exitsSoon reports whether the process of a pidfd exits within 15 seconds.
func exitsSoon(pidfd int) bool {
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 15_000)
		if err != unix.EINTR {
			return ready == 1
		}
	}
}
