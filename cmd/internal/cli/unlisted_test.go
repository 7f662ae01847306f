package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// serveRefund serves the agent "one", and returns once a Run waits for the approval of a refund. configure sets the tenant's specs.
func serveRefund(t *testing.T) (s *serveProcess, config, run string, configure func(specs string)) {
	server := mcptest.NewServer(t, mcptest.Tools(orderTools()...))
	dir := directoryOf(t, map[string]string{
		"tokens.yaml": opensesame,
		"one.yaml":    "name: one\nmodel: {model: m}\nmcp_servers:\n  - {name: desk, url: '" + server.URL() + "'}\n",
	})
	config = filepath.Join(dir, "runtime.yaml")
	common := "store: 'sqlite:runs.db'\nmodel: {api: openai, base_url: '" + parrot(t).URL() + "'}\nspecs: one.yaml\n" +
		"http: {listen: '127.0.0.1:0', tokens: tokens.yaml}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n"
	configure = func(specs string) {
		testfail.On(t, os.WriteFile(config, []byte(common+"tenants: {acme: {specs: ["+specs+"]}}\n"), 0o600))
	}
	configure("one")
	s = startServe(t, dir)
	started := s.request("POST", "/v1/runs", `{"spec": "one", "input": "call desk__refund_order {\"order\":7}", "wait": true}`)
	if started.Get("status").Str != "suspended" {
		t.Fatalf("got %s", started.Raw)
	}
	return s, config, started.Get("run_id").Str, configure
}

func TestRename_ReloadAndDoctorCountTheStoppedRuns(t *testing.T) {
	t.Parallel()
	s, config, _, configure := serveRefund(t)
	configure("two")
	const want = "which stops 1 of its unfinished Runs"
	if out, _ := runIn(t, filepath.Dir(config), "doctor"); !strings.Contains(out, want) {
		t.Errorf("doctor printed %s", out)
	}
	testfail.On(t, s.Process.Signal(syscall.SIGHUP))
	s.awaitLine(want)
}

func TestApprove_FailsIfTheCallIsPutOff(t *testing.T) {
	t.Parallel()
	s, config, run, _ := serveRefund(t)
	s.request("POST", "/v1/conversations/"+run+"/messages", `{"input": "Do not refund.", "mode": "steer"}`)
	var errs strings.Builder
	code := execute([]string{"runs", "approve", run, "--by", "bob", "--config", config}, strings.NewReader(""), io.Discard, &errs)
	if code != 1 || !strings.Contains(errs.String(), "the call was put off") {
		t.Errorf("the command exited with %d after %q", code, errs.String())
	}
}
