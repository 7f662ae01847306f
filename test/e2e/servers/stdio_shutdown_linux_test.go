package servers_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/launcher"
)

func TestSandbox_ServerGetsSIGTERM(t *testing.T) {
	testenv.Program(t, "bwrap")
	t.Parallel()
	server := stdiotest.Launcher(t, "")
	server.Sandbox, server.Mounts = nil, []launcher.Mount{{Source: server.Command[0]}}
	// The shell outlives the end of its input.
	server.Command = append([]string{"sh", "-c", `trap 'echo terminated >&2; exit 7' TERM; "$@"; sleep 200 & wait`, "sh"}, server.Command...)
	f := newStdioFixture(t, server, psych.MCP{})
	f.call(ann, "id {}")
	if _, err := f.Reconnect(t.Context(), ann, "stdio:local"); err != nil {
		t.Fatal(err)
	}
	f.awaitExits(1)
	if !strings.Contains(f.stderr(), "terminated") {
		t.Errorf("the server exited without SIGTERM: %v", f.exits()[0].ContextMap())
	}
}

func TestKilledRuntime_HomeIsRemovedByNextRuntime(t *testing.T) {
	testenv.Gate(t, "needs the runtime binary")
	t.Parallel()
	dir, temp := t.TempDir(), t.TempDir()
	writeFile(t, filepath.Join(dir, "runtime.yaml"), `
launchers:
  local: {command: [sh, -c, "touch started; sleep 200"], sandbox: false}
  fails: {command: ["false"], sandbox: false}
tenants: {"*": {launchers: ["*"]}}
timeouts: {connect: 5m}`)
	probe := func(address string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "probe", address, "--config", "runtime.yaml")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+temp)
		return cmd
	}
	started := func() bool { files, _ := filepath.Glob(temp + "/*/home/started"); return len(files) == 1 }
	first := probe("stdio:local")
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the server starts", started)
	if _ = probe("stdio:fails").Run(); !started() {
		t.Error("the home of a running server was removed")
	}
	_, _ = first.Process.Kill(), first.Wait()
	_ = probe("stdio:fails").Run()
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestPID1_ReapsOrphansAndKeepsExitStatuses(t *testing.T) {
	testenv.Program(t, "bwrap")
	unshare := testenv.Program(t, "unshare")
	t.Parallel()
	dir := t.TempDir()
	// The first two servers leave orphan processes. The Run then waits for the third server, which keeps the
	// runtime alive.
	writeFile(t, filepath.Join(dir, "runtime.yaml"), `
launchers:
  sandboxed: {command: [sh, -c, "sleep 200 & exit 7"]}
  direct: {command: [sh, -c, "sleep 200 & (setsid true &); exit 7"], sandbox: false}
  waits: {command: [sleep, "200"], sandbox: false}
tenants: {"*": {launchers: ["*"]}}
timeouts: {connect: 5m}
model: {api: scripted, script: script.yaml}`)
	writeFile(t, filepath.Join(dir, "script.yaml"), "turns: [{text: done}]")
	writeFile(t, filepath.Join(dir, "agent.yaml"), `
name: agent
model: {model: m}
mcp_servers:
  - {name: a, transport: stdio, launcher: sandboxed, optional: true}
  - {name: b, transport: stdio, launcher: direct, optional: true}
  - {name: c, transport: stdio, launcher: waits}`)
	cmd := exec.CommandContext(t.Context(), unshare, "-Ucpf", "--mount-proc", "--kill-child",
		testenv.RuntimeBinary(t), "run", "--input", "hello", "--log-level", "info", "--log-json")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+dir)
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	exited := map[bool]bool{}
	for lines := bufio.NewScanner(log); len(exited) < 2; {
		if !lines.Scan() {
			t.Fatal("the runtime exited")
		}
		t.Log(lines.Text())
		if line := lines.Text(); strings.Contains(line, "stdio server exited") {
			exited[strings.Contains(line, "stdio:sandboxed")] = true
			if !strings.Contains(line, "exit status 7") {
				t.Errorf("the exit status was lost: %s", line)
			}
		}
	}
	// The unshare process is in the same mount namespace as its child, so the child's /proc is visible through
	// its root.
	harness.Eventually(t, "no zombie is left", func() bool {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*/stat", cmd.Process.Pid))
		for _, file := range files {
			if stat, _ := os.ReadFile(file); strings.Contains(string(stat), ") Z ") {
				return false
			}
		}
		return len(files) > 0
	})
}

func TestDoctor_ExplainsMaskedProc(t *testing.T) {
	testenv.Program(t, "bwrap")
	testenv.Program(t, "python3")
	// The outer namespace covers a file, as container runtimes do. The inner one cannot uncover it.
	out, err := exec.CommandContext(t.Context(), testenv.Program(t, "unshare"), "-Urm", "sh", "-ec",
		`mount --bind /dev/null /proc/version; exec unshare --map-user=1000 --map-group=1000 "$0" doctor`, testenv.RuntimeBinary(t)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "needs an unmasked /proc") || strings.Contains(string(out), "user namespaces") {
		t.Errorf("%v: %s", err, out)
	}
}
