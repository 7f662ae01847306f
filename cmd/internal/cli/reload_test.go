package cli

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
)

// opensesame is the tokens file entry for the token "opensesame".
const opensesame = "- {sha256: d9fb92e3bbe65be1f1aad4a82eef4567f7a1ebe2cd110c8049b9698be7a70c88, tenant: acme, principal: ann}\n"

type serveProcess struct {
	*exec.Cmd

	t *testing.T
	// stderr receives the lines of its standard error.
	stderr  chan string
	address string
}

// startServe starts a process with an HTTP interface, and waits until it serves.
func startServe(t *testing.T, dir string, flags ...string) *serveProcess {
	t.Helper()
	s := launchServe(t, dir, flags...)
	_, s.address, _ = strings.Cut(s.awaitLine("the HTTP interface is at "), "the HTTP interface is at ")
	s.awaitLine("serving")
	return s
}

func launchServe(t *testing.T, dir string, flags ...string) *serveProcess {
	t.Helper()
	args := append([]string{"serve", "--config", "runtime.yaml"}, flags...)
	s := &serveProcess{Cmd: exec.CommandContext(t.Context(), "runtime", args...), t: t, stderr: make(chan string, 100)}
	s.Dir = dir
	said, err := s.StderrPipe()
	if err == nil {
		err = s.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(s.stderr)
		for lines := bufio.NewScanner(said); lines.Scan(); {
			s.stderr <- lines.Text()
		}
	}()
	return s
}

func TestServe_WritesOnlyJSONWithLogJSON(t *testing.T) {
	dir := directoryOf(t, map[string]string{"runtime.yaml": "model: {api: scripted, script: script.yaml}", "script.yaml": "turns: [{text: done}]"})
	serve := exec.CommandContext(t.Context(), "runtime", "serve", "--log-json")
	serve.Dir = dir
	stderr, err := serve.StderrPipe()
	if err = cmp.Or(err, serve.Start()); err != nil {
		t.Fatal(err)
	}
	var logged string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		logged += lines.Text() + "\n"
		switch entry := gjson.Parse(lines.Text()); {
		case entry.Get("msg").Str == "serving":
			err = cmp.Or(os.WriteFile(filepath.Join(dir, "runtime.yaml"), []byte("model: ["), 0o600), serve.Process.Signal(syscall.SIGHUP))
		case entry.Get("code").Str == "reload_failed":
			err = serve.Process.Signal(syscall.SIGTERM)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := serve.Wait(); err != nil {
		t.Fatalf("%v: %s", err, logged)
	}
	restart := exec.CommandContext(t.Context(), "runtime", "serve", "--log-json")
	restart.Dir = dir
	fatal, err := restart.CombinedOutput()
	if err == nil || gjson.GetBytes(fatal, "level").Str != "error" {
		t.Errorf("an invalid configuration gave %s, %v", fatal, err)
	}
	for line := range strings.Lines(logged + string(fatal)) {
		if !gjson.Valid(line) || gjson.Get(line, "msg").Str == "" {
			t.Errorf("%q is no log entry", line)
		}
	}
}

func TestServe_ReportsThatItWaitsForAnotherMigration(t *testing.T) {
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}",
		"script.yaml":  "turns: [{text: done}]",
	})
	other, err := sql.Open("sqlite", filepath.Join(dir, "runs.db")+"?_txlock=immediate&_pragma=journal_mode(WAL)")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	migration, err := other.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	s := launchServe(t, dir)
	s.awaitLine("waiting for another process that has locked")
	if err := migration.Rollback(); err != nil {
		t.Fatal(err)
	}
	s.awaitLine("serving")
	if err := s.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.awaitLine("stopping")
	if err := s.Wait(); err != nil {
		t.Error(err)
	}
}

func TestServe_ReportsAnUnusableTokensFile(t *testing.T) {
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}",
		"script.yaml":  "turns: [{text: done}]",
		"tokens.yaml":  opensesame,
	})
	s := startServe(t, dir)
	if err := os.WriteFile(filepath.Join(dir, "tokens.yaml"), []byte("- ["), 0o600); err != nil {
		t.Fatal(err)
	}
	s.request("GET", "/v1/runs", "")
	s.awaitLine("reload_failed")
	if err := cmp.Or(s.Process.Signal(syscall.SIGTERM), s.Wait()); err != nil {
		t.Error(err)
	}
}

func TestServe_WarnsAboutOlderProcessesAndSettingsThatNeedARestart(t *testing.T) {
	t.Parallel()
	const settings = "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\n"
	dir := directoryOf(t, map[string]string{"runtime.yaml": settings, "script.yaml": "turns: [{text: done}]"})
	store, err := sqlite.Open(t.Context(), filepath.Join(dir, "runs.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if _, err := store.Renew(t.Context(), "owner_old_v"+release.Previous, time.Hour); err != nil {
		t.Fatal(err)
	}
	const older = "warning: 1 process of an older release (" + release.Previous + ") still uses the store"
	s := launchServe(t, dir)
	s.awaitLine(older)
	s.awaitLine("serving")

	err = os.WriteFile(filepath.Join(dir, "runtime.yaml"), []byte(settings+"specs: specs\nserve: {runs: 5}"), 0o600)
	if err := cmp.Or(err, s.Process.Signal(syscall.SIGHUP)); err != nil {
		t.Fatal(err)
	}
	s.awaitLine("changes to serve.runs, specs take effect only after a restart")
	s.awaitLine(older)

	if err := cmp.Or(store.Leave(t.Context(), "owner_old_v"+release.Previous), s.Process.Signal(syscall.SIGHUP)); err != nil {
		t.Fatal(err)
	}
	s.awaitLine("changes to serve.runs, specs take effect only after a restart")
	s.awaitLine("reloaded")
	// The check follows that line. It has finished when the next reload is reported.
	if err := s.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	for line := range s.stderr {
		if strings.Contains(line, "older release") {
			t.Errorf("after the older process has left: %s", line)
		}
		if strings.Contains(line, "reloaded") {
			break
		}
	}
	if err := cmp.Or(s.Process.Signal(syscall.SIGTERM), s.Wait()); err != nil {
		t.Error(err)
	}
}

func (s *serveProcess) awaitLine(what string) string {
	s.t.Helper()
	for late := time.After(60 * time.Second); ; {
		select {
		case line, more := <-s.stderr:
			if strings.Contains(line, what) {
				return line
			}
			if !more {
				s.t.Fatalf("the process exited without printing %q", what)
			}
			s.t.Logf("stderr: %s", line)
		case <-late:
			s.t.Fatalf("timed out waiting for %q", what)
		}
	}
}

// request calls the HTTP API with the token "opensesame".
func (s *serveProcess) request(method, path, body string) gjson.Result {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.address+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header = http.Header{"Authorization": {"Bearer opensesame"}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return gjson.ParseBytes(text)
}

// SIGHUP reloads all reloadable settings or none. SIGTERM stops the process after the calls in flight.
func TestServe_ReloadsOnSIGHUPAndDrainsOnSIGTERM(t *testing.T) {
	t.Parallel()
	called, answered := make(chan struct{}), make(chan struct{})
	answer := sync.OnceFunc(func() { close(answered) })
	defer answer()
	server := mcptest.NewServer(t, mcptest.Tools(append(orderTools(), mcptest.Tool{
		Name: "wait", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			close(called)
			<-answered
			return mcptest.Text("at last")
		},
	})...))
	definition := func(name string) string {
		return "name: " + name + "\nmodel: {model: m}\nmcp_servers:\n  - {name: desk, url: '" + server.URL() + "'}\n"
	}
	configured := func(allow string) string {
		return "store: 'sqlite:runs.db'\nmodel: {api: openai, base_url: '" + parrot(t).URL() + "'}\nspecs: specs\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}\n" +
			"egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\ntenants: {acme: {allow: {desk: [" + allow + "]}}}\n"
	}
	dir := directoryOf(t, map[string]string{"runtime.yaml": configured("find_order"), "tokens.yaml": opensesame})
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "specs"), 0o700); err != nil {
		t.Fatal(err)
	}
	write("specs/one.yaml", definition("one"))
	s := startServe(t, dir)
	hangUp := func() {
		t.Helper()
		if err := s.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	has := func(specs, waits string) {
		t.Helper()
		if told := s.request("GET", "/v1/specs", "").Get("specs.#.name").Raw; told != specs {
			t.Errorf("published Specs = %s, want %s", told, specs)
		}
		if told := s.request("GET", "/v1/specs/one/tools", "").Get(`tools.#(tool=="wait").callable`).Raw; told != waits {
			t.Errorf("wait is callable: %s", told)
		}
	}
	has(`["one"]`, "false")
	write("specs/two.yaml", definition("two"))
	for _, wrong := range []string{"", "tenants: {acme: {al", configured("'*x'")} {
		write("runtime.yaml", wrong)
		hangUp()
		s.awaitLine("reload failed, keeping the current configuration")
		has(`["one"]`, "false")
	}
	write("runtime.yaml", configured("wait"))
	write("specs/three.yaml", "name: thr")
	hangUp()
	s.awaitLine("reload failed, keeping the current configuration")
	has(`["one"]`, "false")
	if err := os.Remove(filepath.Join(dir, "specs/three.yaml")); err != nil {
		t.Fatal(err)
	}
	hangUp()
	s.awaitLine("reloaded the tenants")
	has(`["one","two"]`, "true")

	run := s.request("POST", "/v1/runs", `{"spec": "two", "input": "call desk__wait {}"}`).Get("run_id").String()
	<-called
	if err := s.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.awaitLine("stopping")
	awaitCondition(t, "the process is not ready", 10*time.Millisecond, func() bool {
		return s.request("GET", "/readyz", "").Get("ready").Raw == "false"
	})
	for range 3 { // a SIGHUP during shutdown must not kill the process
		hangUp()
		time.Sleep(100 * time.Millisecond)
	}
	if told := s.request("GET", "/readyz", ""); told.Get("ready").Raw != "false" || told.Get("warnings").Exists() {
		t.Errorf("/readyz while stopping = %s", told.Raw)
	}
	answer()
	for range s.stderr {
	}
	if err := s.Wait(); err != nil {
		t.Errorf("exit: %v", err)
	}
	read := exec.CommandContext(t.Context(), "runtime", "runs", "records", run, "--config", "runtime.yaml")
	read.Dir = dir
	if records, err := read.Output(); err != nil || !strings.Contains(string(records), `"at last"`) {
		t.Errorf("the call in flight did not complete: %s, %v", records, err)
	}
}

// A call that never returns does not prevent a clean exit.
func TestServe_ExitsAfterDrainTimeout(t *testing.T) {
	t.Parallel()
	called, stop := make(chan struct{}), make(chan struct{})
	defer close(stop)
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name: "wait", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			close(called)
			<-stop
			return mcptest.Text("too late")
		},
	}))
	dir := directoryOf(t, map[string]string{"tokens.yaml": opensesame, "runtime.yaml": "store: 'sqlite:runs.db'\nserve: {drain: 1s}\nspecs: specs\n" +
		"model: {api: openai, base_url: '" + parrot(t).URL() + "'}\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n"})
	if err := os.Mkdir(filepath.Join(dir, "specs"), 0o700); err != nil {
		t.Fatal(err)
	}
	definition := "name: one\nmodel: {model: m}\nmcp_servers:\n  - {name: desk, url: '" + server.URL() + "'}\n"
	if err := os.WriteFile(filepath.Join(dir, "specs/one.yaml"), []byte(definition), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServe(t, dir)
	s.request("POST", "/v1/runs", `{"spec": "one", "input": "call desk__wait {}"}`)
	<-called
	if err := s.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.awaitLine("calls are still in flight after 1s")
	for line := range s.stderr {
		t.Errorf("stderr: %s", line)
	}
	if err := s.Wait(); err != nil {
		t.Errorf("exit: %v", err)
	}
}
