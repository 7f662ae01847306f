package cli

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
)

// stopStep returns the code block with a label, such as "sh stop-new", from the guide's section "Stop an agent".
func stopStep(t *testing.T, label string) string {
	t.Helper()
	blocks := harness.Fenced(harness.ReadSection(t, "docs/guides/administration.md", "Stop an agent"), label)
	if len(blocks) != 1 {
		t.Fatalf("the guide has %d blocks with the label %q", len(blocks), label)
	}
	return blocks[0]
}

func runShellIn(t *testing.T, dir, script string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), "sh", "-ec", script)
	command.Dir = dir
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

func TestStopAnAgent_InTheFileAndInTheStore(t *testing.T) {
	testenv.Gate(t, "starts several processes")
	t.Parallel()
	const settings = "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\nspecs: specs\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}\n"
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": settings + "tenants: {acme: {specs: [support, claims]}}",
		"script.yaml":  "turns: [{tool_calls: [{name: ask_user, arguments: {question: Pay}}]}]",
		"tokens.yaml":  opensesame,
		"acme.yaml":    "specs: [support]",
		"both.yaml":    "specs: [support, claims]",
	})
	runShellIn(t, dir, `mkdir specs; for name in support claims; do echo "{name: $name, model: m, ask_user: true}" > specs/$name.yaml; done`)
	s := startServe(t, dir)
	reload := func(tenants string) {
		err := os.WriteFile(filepath.Join(dir, "runtime.yaml"), []byte(settings+tenants), 0o600)
		testfail.On(t, cmp.Or(err, s.Process.Signal(syscall.SIGHUP)))
		s.awaitLine("reloaded")
	}
	wantAgents := func(when, want string) {
		t.Helper()
		harness.Eventually(t, when+", the tenant has the agents "+want, func() bool {
			return s.request("GET", "/v1/specs", "").Get("specs.#.name").Raw == want
		})
	}
	const both, stopped = `["claims","support"]`, `["support"]`
	waiting := s.request("POST", "/v1/runs", `{"spec":"claims","input":"Pay.","wait":true}`)
	if waiting.Get("status").Str != "suspended" {
		t.Fatalf("the Run is %s", waiting.Raw)
	}

	reload(stopStep(t, "yaml stop-file"))
	wantAgents("after the file has changed", stopped)

	id := waiting.Get("run_id").Str
	lists, cancel, _ := strings.CutLast(strings.TrimSpace(stopStep(t, "sh stop-cancel")), "\n")
	if listed := runShellIn(t, dir, lists); !strings.Contains(listed, id) {
		t.Errorf("the list lacks the waiting Run %s:\n%s", id, listed)
	}
	runShellIn(t, dir, strings.ReplaceAll(cancel, "RUN_ID", id))
	reload("")
	wantAgents("without a policy", both)
	harness.Eventually(t, "the waiting Run has ended", func() bool {
		return s.request("GET", "/v1/runs/"+id, "").Get("status").Str == "aborted"
	})

	runShellIn(t, dir, stopStep(t, "sh stop-new"))
	wantAgents("with a new policy", stopped)

	runShellIn(t, dir, "runtime admin tenants put acme both.yaml --if-match '*' --config runtime.yaml")
	wantAgents("with both in the stored policy", both)
	runShellIn(t, dir, stopStep(t, "sh stop-stored"))
	wantAgents("after the stored policy has changed", stopped)

	testfail.On(t, cmp.Or(s.Process.Signal(syscall.SIGTERM), s.Wait()))
}

func TestStopAnAgent_InGo(t *testing.T) {
	testenv.Gate(t, "waits for a process to read the store")
	t.Parallel()
	dir := directoryOf(t, map[string]string{"runtime.yaml": "store: 'sqlite:runs.db'", "acme.yaml": "specs: [support]"})
	store, err := sqlite.Open(t.Context(), filepath.Join(dir, "runs.db"))
	testfail.On(t, err)
	t.Cleanup(func() { testfail.Note(t, store.Close()) })
	core, logs := observer.New(zap.WarnLevel)
	tenants := map[string]psych.Tenant{"acme": {}, "globex": {}}
	runtime := harness.Start(t, psych.Options{Store: store, Tenants: tenants, Logger: zap.New(core), Model: psych.UseModel(harness.ScriptFollower{})})
	claims := harness.Agent(t, func(s *spec.Spec) { s.Name = "claims" })
	isStopped := func() bool {
		_, err := runtime.Tools(t.Context(), harness.Acme, claims)
		return failure.KindOf(err) == failure.KindAccessDenied
	}
	warningsOf := func(name string) string {
		tenant, err := runtime.Admin().Tenant(t.Context(), name)
		testfail.On(t, err)
		return strings.Join(tenant.Warnings, "\n")
	}

	if stored := runShellIn(t, dir, stopStep(t, "sh stop-new")); gjson.Get(stored, "source").Str != "store" {
		t.Fatalf("the command printed %s", stored)
	}
	harness.Eventually(t, "the tenant is shown with a warning", func() bool { return warningsOf("acme") == policy.IgnoredWarning })
	testfail.On(t, runtime.SetTenants(tenants)) // a reload does not repeat the line
	logged := logs.FilterMessage(policy.IgnoredWarning).All()
	if len(logged) != 1 || logged[0].ContextMap()["tenant"] != "acme" || warningsOf("globex") != "" || isStopped() {
		t.Errorf("the log has %v, globex has the warnings %q, and the agent is stopped: %v", logged, warningsOf("globex"), isStopped())
	}

	stop := func() error {
		acme := tenants["acme"]
		acme.Specs = []string{"support"}
		tenants["acme"] = acme
		err := runtime.SetTenants(tenants)
		return err
	}
	source := strings.ReplaceAll(harness.ReadFile(t, "cmd/internal/cli/stopagent_test.go"), "\t", "")
	if !strings.Contains(source, stopStep(t, "go stop")) {
		t.Error("the guide's code differs from this test's")
	}
	testfail.On(t, stop())
	if !isStopped() || warningsOf("acme") != "" { // the two policies now agree
		t.Errorf("the agent is stopped: %v, and the tenant has the warnings %q", isStopped(), warningsOf("acme"))
	}
}
