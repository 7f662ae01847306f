package cli

import (
	"bufio"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// auditedDirectory returns a deployment whose agent asks its user a question.
func auditedDirectory(t *testing.T, file string) string {
	return directoryOf(t, map[string]string{
		"runtime.yaml": "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\n" +
			"http: {listen: '127.0.0.1:0', tokens: tokens.yaml}\naudit: {file: '" + file + "'}",
		"script.yaml": "turns: [{tool_calls: [{name: ask_user, arguments: {question: 'Which?'}}]}, {text: done}]",
		"agent.yaml":  "{name: agent, model: m, ask_user: true}",
		"tokens.yaml": opensesame,
	})
}

// runIn runs the command, and returns its standard output and standard error.
func runIn(t *testing.T, dir string, args ...string) (stdout, stderr string) {
	var errorOutput strings.Builder
	cmd := exec.CommandContext(t.Context(), "runtime", args...)
	cmd.Dir = dir
	cmd.Stderr = &errorOutput
	output, _ := cmd.Output()
	return string(output), errorOutput.String()
}

func wantAuditLines(t *testing.T, path string, want ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	testfail.On(t, err)
	var got []string
	for line := range strings.Lines(string(text)) {
		got = append(got, strings.TrimSpace(gjson.Get(line, "event").Str+" "+cmp.Or(
			gjson.Get(line, "action").Str, gjson.Get(line, "route").Str, gjson.Get(line, "by").Str)))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", path, got, want)
	}
}

func TestAuditFeed_HasTheChangesOfCommands(t *testing.T) {
	t.Parallel()
	dir := auditedDirectory(t, "audit.log")
	runIn(t, dir, "run", "agent.yaml", "--input", "Hi.")
	text, err := os.ReadFile(filepath.Join(dir, "audit.log"))
	testfail.On(t, err)
	id := gjson.GetBytes(text, "run").Str
	runIn(t, dir, "runs", "answer", id, "--by", "ann", "--decline")
	runIn(t, dir, "runs", "cancel", id, "--by", "cho")
	runIn(t, dir, "runs", "rm", id)
	runIn(t, dir, "admin", "export", "local")
	wantAuditLines(t, filepath.Join(dir, "audit.log"), "run.start", "call.start", "decision ann", "run.cancel cho", "call.end", "run.end",
		"admin run.delete.started", "admin run.delete", "admin tenant.export.started", "admin tenant.export")
}

func TestAuditFeed_HasARekeyAndANewSchedule(t *testing.T) {
	t.Parallel()
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\naudit: {file: audit.log}\nspecs: agent.yaml\n" +
			"secrets: {file: secrets.yaml, content_key: content}",
		"script.yaml":  "turns: [{text: done}]",
		"agent.yaml":   "{name: agent, model: m}",
		"secrets.yaml": `"*": {"*": {content: a key of sixteen bytes}}`,
	})
	runIn(t, dir, "run", "agent.yaml", "--input", "Hi.")
	runIn(t, dir, "schedules", "create", "agent", "--input", "Hi.", "--cron", "0 9 * * *", "--scope", "local/ann")
	runIn(t, dir, "rekey")
	wantAuditLines(t, filepath.Join(dir, "audit.log"), "run.start", "run.end", "schedule.create ann", "admin key.rekey.started", "admin key.rekey")
}

func TestAuditFeed_KeepsOutOfACommandsResults(t *testing.T) {
	t.Parallel()
	stdout, stderr := runIn(t, auditedDirectory(t, "-"), "admin", "export", "local")
	if strings.Contains(stdout, `"event":"admin"`) || !strings.Contains(stderr, `"event":"admin"`) {
		t.Errorf("standard output has %s, and standard error %s", stdout, stderr)
	}
}

func TestAuditFeed_WrongPathStopsOnlyCommandsThatChangeSomething(t *testing.T) {
	t.Parallel()
	dir := auditedDirectory(t, "missing/audit.log")
	for command, fails := range map[string]bool{
		"serve":                      true,
		"run agent.yaml --input Hi":  true,
		"admin specs put agent.yaml": true,
		"admin export local":         true,
		"admin audit":                false,
		"runs ls":                    false,
	} {
		if _, stderr := runIn(t, dir, strings.Fields(command)...); strings.Contains(stderr, "the audit feed cannot be opened") != fails {
			t.Errorf("%s printed %q", command, stderr)
		}
	}
}

func TestServe_ReopensTheAuditFeedEvenIfTheReloadFails(t *testing.T) {
	t.Parallel()
	dir := auditedDirectory(t, "audit.log")
	path := filepath.Join(dir, "audit.log")
	s := startServe(t, dir)
	testfail.On(t, os.Rename(path, path+".1"))
	testfail.On(t, os.WriteFile(filepath.Join(dir, "runtime.yaml"), []byte("model: ["), 0o600))
	testfail.On(t, s.Process.Signal(syscall.SIGHUP))
	s.awaitLine("reload failed")
	s.request("GET", "/v1/runs", "")
	testfail.On(t, cmp.Or(s.Process.Signal(syscall.SIGTERM), s.Wait()))
	wantAuditLines(t, path+".1")
	wantAuditLines(t, path, "request /v1/runs")
}

func TestServe_OutlivesTheReaderOfItsAuditFeed(t *testing.T) {
	t.Parallel()
	s := &serveProcess{Cmd: exec.CommandContext(t.Context(), "runtime", "serve"), t: t}
	s.Dir = auditedDirectory(t, "-")
	feed, err := s.StdoutPipe()
	testfail.On(t, err)
	stderr, err := s.StderrPipe()
	testfail.On(t, err)
	testfail.On(t, s.Start())
	testfail.On(t, feed.Close())
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if _, address, found := strings.Cut(lines.Text(), "the HTTP interface is at "); found {
			s.address = address
			s.request("GET", "/v1/runs", "")
		}
		if strings.Contains(lines.Text(), "cannot write the audit feed") {
			if got := s.request("GET", "/readyz", "").Get(`checks.#(what=="audit").why`).Str; !strings.Contains(got, "broken pipe") {
				t.Errorf("the check audit reports %q, want a broken pipe", got)
			}
			testfail.On(t, s.Process.Signal(syscall.SIGTERM))
		}
	}
	testfail.On(t, s.Wait())
}
