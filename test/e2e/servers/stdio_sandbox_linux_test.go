package servers_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

// realServer runs the launcher that [realLauncher] returns.
func realServer(t *testing.T, name string) (f *stdioFixture, dir string) {
	t.Helper()
	server, dir := realLauncher(t, name)
	return newStdioFixture(t, server, psych.MCP{ConnectTimeout: 2 * time.Minute}), dir
}

// realLauncher returns a launcher from the first stdio example in docs/guides/stdio.md, and its new directory.
func realLauncher(t *testing.T, name string) (_ launcher.Config, dir string) {
	t.Helper()
	testenv.Program(t, "bwrap")
	dir = t.TempDir()
	if err := os.Symlink(npm.Install(t, "stdio-servers", os.DirFS("testdata/servers")), filepath.Join(dir, "servers")); err != nil {
		t.Fatal(err)
	}
	example := harness.Fenced(harness.ReadSection(t, "docs/guides/stdio.md", "Define a launcher"), "yaml")[0]
	parsed, err := config.Parse(filepath.Join(dir, "runtime.yaml"), []byte(example))
	if err != nil {
		t.Fatal(err)
	}
	server := parsed.Launchers[name]
	if node := testenv.Program(t, "node"); !strings.HasPrefix(node, "/usr/") {
		server.Mounts = append(server.Mounts, launcher.Mount{Source: node, Target: "/opt/node"})
		server.Command = append([]string{"/opt/node"}, server.Command...)
	}
	return server, dir
}

func TestServerFilesystem_SeparatesTenants(t *testing.T) {
	testenv.Essential(t)
	testenv.Heavy(t, "needs bwrap and npm")
	t.Parallel()
	f, dir := realServer(t, "files")
	const read = `read_text_file {"path":"/data/note"}`
	for _, scope := range []messages.Scope{ann, globex} {
		f.expect("error", scope, read)
		f.call(scope, fmt.Sprintf("write_file {\n\"path\": \"/data/note\",\n\"content\": %q}", scope.Tenant))
	}
	for _, scope := range []messages.Scope{ann, globex} {
		files, _ := filepath.Glob(filepath.Join(dir, "data", "files", scope.Tenant+"-*", "ann-*", "note"))
		if got := f.call(scope, read); !strings.HasPrefix(got, scope.Tenant) || len(files) != 1 {
			t.Errorf("%s reads %q and has the files %v", scope, got, files)
		}
	}
}

func TestServerMemory_SeparatesTenantsAndSurvivesRestart(t *testing.T) {
	testenv.Essential(t)
	testenv.Heavy(t, "needs bwrap and npm")
	t.Parallel()
	f, _ := realServer(t, "memory")
	for _, scope := range []messages.Scope{ann, globex} {
		f.call(scope, fmt.Sprintf(`create_entities {"entities":[{"name":%q,"entityType":"company","observations":[]}]}`, scope.Tenant))
	}
	if _, err := f.Reconnect(t.Context(), ann, "stdio:local"); err != nil {
		t.Fatal(err)
	}
	f.awaitExits(1)
	for scope, other := range map[messages.Scope]string{ann: "globex", globex: "acme"} {
		if got := f.call(scope, "read_graph {}"); !strings.Contains(got, scope.Tenant) || strings.Contains(got, other) {
			t.Errorf("%s reads %s", scope, got)
		}
	}
}

// commandLines returns the command lines that contain a test's unique marker.
func commandLines(marker string) (found []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if line, _ := os.ReadFile(file); strings.Contains(string(line), marker) {
			found = append(found, string(line))
		}
	}
	return found
}

func TestSandbox_ConfinesProcess(t *testing.T) {
	testenv.Gate(t, "needs bwrap")
	testenv.Program(t, "bwrap")
	t.Parallel()
	hostNetwork, _ := os.Readlink("/proc/self/ns/net")
	for _, network := range []bool{false, true} {
		marker, home := rand.Text(), t.TempDir()
		server := stdiotest.Launcher(t, "token", marker)
		server.Sandbox, server.Network, server.Home = nil, network, home
		server.Mounts = []launcher.Mount{{Source: server.Command[0]}, {Source: t.TempDir(), Target: "/shared"}}
		script := `set -ex; test -w "$HOME"; test ! -w /shared; test ! -e "$0"; grep -q '^Seccomp:.2' /proc/self/status
			readlink /proc/self/ns/net >network; exec env -u SHLVL -u _ -u OLDPWD "$@"`
		server.Command = append([]string{"sh", "-c", script, home}, server.Command...)
		f := newStdioFixture(t, server, psych.MCP{})
		f.checkEnvironment(ann)
		if lines := commandLines(marker); len(lines) == 0 || strings.Contains(fmt.Sprint(lines), f.token(ann)) {
			t.Errorf("command lines: %q", lines)
		}
		files, _ := filepath.Glob(home + "/acme-*/ann-*/network")
		if got, err := os.ReadFile(strings.Join(files, "")); err != nil || (strings.TrimSpace(string(got)) == hostNetwork) != network {
			t.Errorf("network: %v has namespace %q (%v); the host has %q", network, got, err, hostNetwork)
		}
	}
}

func TestKilledRuntime_LeavesNoOrphan(t *testing.T) {
	testenv.Gate(t, "needs bwrap and the runtime binary")
	testenv.Program(t, "bwrap")
	t.Parallel()
	for _, sandbox := range []bool{true, false} {
		dir, marker := t.TempDir(), rand.Text()
		// The server never reads its input, and has a child like the one that npx starts.
		writeFile(t, filepath.Join(dir, "runtime.yaml"), fmt.Sprintf(`
launchers:
  local: {command: [sh, -c, "(touch started; sleep 200; true) & wait", m%s], home: homes, sandbox: %v}
tenants: {"*": {launchers: [local]}}
timeouts: {connect: 5m}
`, marker, sandbox))
		runtime := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "probe", "stdio:local", "--config", "runtime.yaml")
		runtime.Dir, runtime.Stderr = dir, t.Output()
		if err := runtime.Start(); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, "the server and its child start", func() bool {
			files, _ := filepath.Glob(dir + "/homes/*/*/started")
			return len(files) == 1 && len(commandLines(marker)) >= 2
		})
		_ = runtime.Process.Kill()
		_ = runtime.Wait()
		harness.Eventually(t, fmt.Sprint("no process remains with sandbox: ", sandbox), func() bool { return len(commandLines(marker)) == 0 })
	}
}
