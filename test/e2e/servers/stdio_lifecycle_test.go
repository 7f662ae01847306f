package servers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

var cleanEnvironment = regexp.MustCompile(`^HOME=.*\nLANG=.*\nPATH=.*\n(?:PWD=.*\n)?TOKEN=(.*)$`)

func (f *stdioFixture) checkEnvironment(scope messages.Scope) {
	f.t.Helper()
	if match := cleanEnvironment.FindStringSubmatch(f.call(scope, "env {}")); match == nil || match[1] != "[redacted]" ||
		harness.FromHex(f.call(scope, `env {"q":"hex:TOKEN"}`)) != f.token(scope) {
		f.t.Errorf("%s has extra variables or the wrong secret: %q", scope, match)
	}
}

func TestProcess_IsPerScopeWithOwnSecrets(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"legacy", stdiotest.Modern, stdiotest.Strict} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := newStdioFixture(t, stdiotest.Launcher(t, "token", kind), psych.MCP{})
			ids := map[string]bool{}
			for _, scope := range []messages.Scope{ann, bob, globex, ann} {
				f.checkEnvironment(scope)
				ids[f.call(scope, "id {}")] = true
			}
			if len(ids) != 3 {
				t.Errorf("%d processes served 3 Scopes", len(ids))
			}
			for _, name := range []string{"first", "second"} { // the refresh after connecting could find one
				f.call(ann, fmt.Sprintf(`change {"q":%q}`, name))
				harness.Eventually(t, "the new tool is listed", func() bool {
					report, _ := f.Probe(t.Context(), ann, psych.ProbeTarget{URL: "stdio:local"})
					return slices.ContainsFunc(report.Tools, func(tool *messages.Tool) bool { return tool.GetName() == name })
				})
			}
		})
	}
}

func TestPolicy_DeniesByDefaultAndStopsRevokedProcess(t *testing.T) {
	t.Parallel()
	local := []string{"local"}
	for want, revoked := range map[string]psych.Tenant{
		"launchers setting":   {},
		"credentials setting": {Launchers: local, Credentials: map[string][]string{"token": {"stdio:other"}}},
		"model key":           {Launchers: local, ModelCredentials: map[string]string{"default": "token"}},
	} {
		f := newStdioFixture(t, stdiotest.Launcher(t, "token"), psych.MCP{})
		f.probeFails(messages.Scope{Tenant: "unlisted"}, "launchers setting")
		f.setPolicy(psych.Tenant{Launchers: local, Credentials: map[string][]string{"token": {"stdio:local"}}})
		f.checkEnvironment(ann)
		f.setPolicy(revoked)
		f.probeFails(ann, want)
		f.awaitExits(1)
	}
}

func TestRotation_ReplacesProcessAfterCallsInFlight(t *testing.T) {
	t.Parallel()
	f := newStdioFixture(t, stdiotest.Launcher(t, "token"), psych.MCP{})
	f.setPolicy(psych.Tenant{Launchers: []string{"*"}, MaxProcesses: 1})
	release := filepath.Join(t.TempDir(), "release")
	slow := f.start(ann, fmt.Sprintf(`wait {"q":%q}`, release))
	harness.Eventually(t, "the call starts", func() bool { _, err := os.Stat(release + ".started"); return err == nil })
	f.rotations.Add(1)
	f.checkEnvironment(ann)
	writeFile(t, release, "")
	if got := f.finish(slow); got.Result != "done" {
		t.Errorf("call in flight: %+v", got)
	}
	f.awaitExits(1)
}

func TestFailures_AffectOneCallAndRevealNoSecret(t *testing.T) {
	t.Parallel()
	f := newStdioFixture(t, stdiotest.Launcher(t, "token"), psych.MCP{MaxResponseBytes: 64 << 10})
	first := f.call(ann, "id {}")
	f.expect("error", ann, "large {}")
	rejected := f.expect("error", ann, "fail {}")
	if f.call(ann, "id {}") != first {
		t.Error("a failed call restarted the process")
	}
	if got := f.expect("unknown", ann, "crash {}"); !strings.Contains(got, "exit status 3") {
		t.Errorf("crash: %s", got)
	}
	for _, text := range []string{rejected, f.stderr()} {
		if strings.Contains(text, "s3cret") || !strings.Contains(text, "[redacted]") || len(text) > 2100 {
			t.Errorf("not redacted or not truncated: %s", text)
		}
	}
	if f.call(ann, "id {}") == first {
		t.Error("the process was not restarted")
	}
}

func TestMaxProcesses_IsPerTenant(t *testing.T) {
	t.Parallel()
	f := newStdioFixture(t, stdiotest.Launcher(t, ""), psych.MCP{})
	f.setPolicy(psych.Tenant{Launchers: []string{"local"}, MaxProcesses: 1})
	f.call(ann, "id {}")
	f.probeFails(bob, "max_processes")
	if _, err := f.Probe(t.Context(), bob, psych.ProbeTarget{URL: "stdio:local"}); failure.KindOf(err) != failure.KindBusy {
		t.Errorf("error = %v, want Busy, for which a Run waits", err)
	}
	f.call(globex, "id {}")
	if _, err := f.Reconnect(t.Context(), ann, "stdio:local"); err != nil {
		t.Fatal(err)
	}
	f.awaitExits(1)
	f.call(messages.Scope{Tenant: "acme"}, "id {}")
}

func TestIdleShutdown_KillsUnresponsiveProcess(t *testing.T) {
	t.Parallel()
	f := newStdioFixture(t, stdiotest.Launcher(t, ""), psych.MCP{IdleClose: time.Second})
	home := f.call(ann, `env {"q":"HOME"}`)
	f.call(ann, "linger {}")
	harness.Eventually(t, "the process is killed", func() bool {
		exits := f.exits()
		return len(exits) > 0 && exits[len(exits)-1].ContextMap()["status"] == "signal: killed"
	})
	if _, err := os.Stat(home); err == nil {
		t.Errorf("%s was not removed", home)
	}
}

func TestRunSession_HasOwnProcess(t *testing.T) {
	t.Parallel()
	f := newStdioFixture(t, stdiotest.Launcher(t, ""), psych.MCP{})
	f.session = spec.SessionRun
	if first := f.call(ann, "id {}"); f.call(ann, "id {}") == first {
		t.Error("two Runs shared a process")
	}
	f.awaitExits(2)
}

func TestStartFailure_IsReportedAndBacksOff(t *testing.T) {
	t.Parallel()
	newStdioFixture(t, launcher.Config{Command: []string{"no-such-program"}, Sandbox: new(false)}, psych.MCP{}).probeFails(ann, "not found in PATH")
	f := newStdioFixture(t, launcher.Config{Command: []string{"sh", "-c", "echo bad flag >&2; exit 2"}, Sandbox: new(false)}, psych.MCP{})
	for range 100 {
		f.probeFails(ann, "exit status 2")
	}
	if starts := strings.Count(f.stderr(), "bad flag"); starts == 0 || starts > 40 {
		t.Errorf("100 requests logged %d starts", starts)
	}
}

func writeFile(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestMaxProcesses_FullNodeTakesIdleProcessOfLargestTenant(t *testing.T) {
	t.Parallel()
	f := newStdioFixture(t, stdiotest.Launcher(t, ""), psych.MCP{MaxProcesses: 2})
	f.call(ann, "id {}")
	f.call(bob, "id {}")
	f.probeFails(messages.Scope{Tenant: "acme"}, "serve.processes")
	f.call(globex, "id {}") // it waits for a slot
	if stopped := len(f.exits()); stopped > 1 {
		t.Errorf("%d processes were stopped, want 1", stopped)
	}
	f.awaitExits(1)
}
