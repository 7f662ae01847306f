//go:build linux

package bubblewrap_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

func TestRun_KillsChildProcesses(t *testing.T) {
	asUsers(t, func(t *testing.T) {
		in := usable(t, bubblewrap.Options{})
		for name, ending := range map[string]string{
			"that ends": "'over'", "that raises": "raise ValueError()", "that dies": "os._exit(1)", "that is ended": "print('x' * 3000000)",
		} {
			mark := fmt.Sprintf("6%d.%d", os.Getpid(), len(name))
			result, _ := run(t, in, `
import os, subprocess, signal
for session in (False, True):
    subprocess.Popen(["/usr/bin/python3", "-I", "-S", "-c", "import signal, time; [signal.signal(s, signal.SIG_IGN) for s in (1, 2, 15)]; time.sleep(`+mark+`)"],
        start_new_session=session, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
`+ending)
			if left := processesWith(t, mark); left > 0 {
				t.Errorf("%d processes of a program %s are left: %+v", left, name, result)
			}
		}
	})
}

func TestRun_EnforcesWallTime(t *testing.T) {
	asUsers(t, func(t *testing.T) {
		for name, code := range map[string]string{
			"that is stopped":          "os.kill(os.getpid(), signal.SIGSTOP)",
			"whose children are":       "for i in range(9):\n    if os.fork() == 0: os.kill(os.getpid(), signal.SIGSTOP)\ntime.sleep(60)",
			"that the kernel holds up": "ctypes.CDLL(None).syscall(56, ctypes.c_long(0x4000 | 17), 0, 0, 0, 0) or time.sleep(60)",
			"that never reads":         "for i in range(60): os.write(3, b'{\"call\":%d,\"name\":\"large\",\"arguments\":{}}\\n' % (i + 2))\ntime.sleep(60)",
			// Each socket is sent over the other, which forms a cycle that the kernel collects only when some
			// socket is closed. Until then the descriptors sent with them stay open, including the program's
			// stdout.
			"whose output stays open": `os.closerange(3, 256)
a, b = socket.socketpair()
for one in (a, b): socket.send_fds(one, [b"x"], [a.fileno(), b.fileno(), 1, 2])
time.sleep(60)`,
		} {
			result := runUntilWall(t, code)
			// A program that closes its connection may be killed for that before its time is up.
			disconnected := strings.Contains(code, "closerange") && result.Died != ""
			killed := result.Limit == sandbox.LimitWall || disconnected
			if !killed || result.Stdout != "hello\n" {
				t.Errorf("a program %s: %+v", name, result)
			}
		}
	})
}

// runUntilWall runs a program that prints hello and then executes code. It checks that the limit is neither early nor late.
//
// The wall time includes the interpreter's start, which can take seconds on a busy machine. A program that is killed
// before it reaches code tests nothing. So it announces that point with a call, and without one it runs again for longer.
func runUntilWall(t *testing.T, code string) (result sandbox.Result) {
	t.Helper()
	const preamble = `import ctypes, os, signal, socket, time
print('hello')
os.write(3, b'{"call":1,"name":"never","arguments":{}}\n')
`
	for _, wall := range []time.Duration{2 * time.Second, 8 * time.Second, 30 * time.Second} {
		in := usable(t, bubblewrap.Options{Limits: sandbox.Limits{Wall: wall}})
		calls := &caller{answer: func(sandbox.Call) sandbox.Answer { return sandbox.Answer{Text: strings.Repeat("x", 1<<20)} }}
		began := time.Now()
		result = runWith(t, in, preamble+code, calls)
		took := time.Since(began)
		early := result.Limit == sandbox.LimitWall && took < wall
		if early || took > wall+18*time.Second {
			t.Fatalf("with a limit of %v, %q took %v: %+v", wall, code, took, result)
		}
		killedDuringStart := len(calls.names) == 0 && result.Limit == sandbox.LimitWall
		if !killedDuringStart {
			return result
		}
	}
	t.Fatalf("the program never started: %+v", result)
	return result
}

// Run waits for a program's output, but not indefinitely for a process that holds the pipe open.
func TestRun_DoesNotHangOnOpenOutputPipe(t *testing.T) {
	testenv.Program(t, "bwrap")
	directory, err := os.MkdirTemp("", "bwrap")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(directory)
	if err := os.Chmod(directory, 0o755); err != nil { // programs may run as another user
		t.Fatal(err)
	}
	path := filepath.Join(directory, "bwrap")
	// The background process holds the pipe until the test removes the script.
	const script = `#!/bin/sh
sh -c 'while [ -e "$0" ]; do sleep 1; done' "$0" 3>&- 5>&- &
exit 1
`
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	in := bubblewrap.New(bubblewrap.Options{Bwrap: path, Limits: sandbox.Limits{Wall: time.Hour}})
	returned := make(chan error, 1)
	go func() {
		_, err := in.Run(t.Context(), sandbox.Program{}, func(sandbox.Call) {})
		returned <- err
	}()
	select {
	case err := <-returned:
		if failure.KindOf(err) != failure.KindInternal {
			t.Errorf("got %v, want an internal failure", err)
		}
	case <-time.After(testenv.HangTimeout):
		t.Error("Run is still waiting for the pipe")
	}
}

func processesWith(t *testing.T, mark string) (count int) {
	t.Helper()
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range commands {
		if text, err := os.ReadFile(path); err == nil && bytes.Contains(text, []byte("sleep("+mark+")")) {
			count++
		}
	}
	return count
}

func TestFindings_ReportMissingPrerequisites(t *testing.T) {
	testenv.Program(t, "bwrap")
	empty := filepath.Join(t.TempDir(), "python3")
	for name, test := range map[string]struct {
		options bubblewrap.Options
		what    string
		want    string
	}{
		"bubblewrap":               {bubblewrap.Options{Bwrap: "/nowhere/bwrap"}, "bubblewrap", "/nowhere/bwrap is not installed"},
		"another program":          {bubblewrap.Options{Bwrap: "/bin/true"}, "bubblewrap", "is not bubblewrap 0.8 or later"},
		"the interpreter":          {bubblewrap.Options{Python: "/usr/bin/nopython"}, "python", "/usr/bin/nopython cannot be used"},
		"an interpreter elsewhere": {bubblewrap.Options{Python: empty}, "python", "must be under /usr"},
		"a control group":          {bubblewrap.Options{Cgroup: t.TempDir()}, "cgroup", "not a cgroup v2 directory"},
		"an interpreter that fails": {
			bubblewrap.Options{Python: "/usr/bin/echo"}, "program", "the interpreter did not start: ",
		},
	} {
		in := bubblewrap.New(test.options)
		found := in.Findings(t.Context())
		last := found[len(found)-1]
		if !last.Missing || last.What != test.what || !strings.Contains(last.Text, test.want) {
			t.Errorf("%s: %+v", name, last)
		}
		if err := in.Usable(t.Context()); failure.KindOf(err) != failure.KindAccessDenied || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// If the cgroup v2 directory enables memory and pids, each program gets a child group. Otherwise Usable
// reports why programs cannot run.
func TestRun_UsesCgroup(t *testing.T) {
	testenv.Program(t, "bwrap")
	for _, path := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(filepath.Join(path, "cgroup.subtree_control")); err != nil {
			continue
		}
		in := bubblewrap.New(bubblewrap.Options{Cgroup: path})
		err := in.Usable(t.Context())
		given, _ := os.ReadFile(filepath.Join(path, "cgroup.subtree_control"))
		if !strings.Contains(string(given), "memory") || !strings.Contains(string(given), "pids") || os.Geteuid() != 0 {
			if failure.KindOf(err) != failure.KindAccessDenied || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: %v", path, err)
			}
			continue
		}
		result, runErr := in.Run(t.Context(), sandbox.Program{Code: "open('/proc/self/cgroup').read()"}, func(sandbox.Call) {})
		if err != nil || runErr != nil || !result.OK() {
			t.Errorf("%s: %v, %v, %+v", path, err, runErr, result)
		}
		if left, _ := filepath.Glob(filepath.Join(path, "program-*")); len(left) > 0 {
			t.Errorf("%s: %v are left", path, left)
		}
	}
}
