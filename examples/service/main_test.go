//go:build unix

//testenv:gate This package has no quick test.

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// asService makes the test binary run main.
const asService = "PSYCH_TEST_AS_SERVICE"

func TestMain(m *testing.M) {
	if os.Getenv(asService) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// project is a copy of the example's files, in which the service's binary runs.
type project struct {
	t           *testing.T
	binary, dir string
	env         []string
}

func newProject(t *testing.T, binary string) *project {
	p := &project{t: t, binary: binary, dir: t.TempDir()}
	for _, name := range []string{"runtime.yaml", "support.yaml", "script.yaml"} {
		text, err := os.ReadFile(name)
		testfail.On(t, err)
		p.write(name, string(text))
	}
	return p
}

// write replaces a file atomically.
func (p *project) write(name, text string) {
	path := filepath.Join(p.dir, name)
	testfail.On(p.t, os.WriteFile(path+".new", []byte(text), 0o600))
	testfail.On(p.t, os.Rename(path+".new", path))
}

func (p *project) edit(name, old, replacement string) {
	p.t.Helper()
	text, err := os.ReadFile(filepath.Join(p.dir, name))
	testfail.On(p.t, err)
	wantText(p.t, string(text), old)
	p.write(name, strings.Replace(string(text), old, replacement, 1))
}

func (p *project) command(env []string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(p.t.Context(), 4*testenv.HangTimeout)
	p.t.Cleanup(cancel)
	command := exec.CommandContext(ctx, p.binary, args...)
	command.Dir = p.dir
	command.Env = append(append(append(os.Environ(), asService+"=1"), p.env...), env...)
	return command
}

// runtime runs "service runtime LINE", checks its exit code, and returns its output.
func (p *project) runtime(exitCode int, line string) string {
	p.t.Helper()
	command := p.command(nil, strings.Fields("runtime "+line)...)
	output, err := command.CombinedOutput()
	p.t.Logf("$ service runtime %s\n%s", line, output)
	if command.ProcessState.ExitCode() != exitCode {
		p.t.Fatalf("want the exit code %d: %v", exitCode, err)
	}
	return string(output)
}

// process is a running service.
type process struct {
	t       *testing.T
	command *exec.Cmd
	jobs    io.Writer
	answers *bufio.Scanner
}

func (p *project) start(env ...string) *process {
	command := p.command(env)
	command.Stderr = p.t.Output()
	jobs, err := command.StdinPipe()
	testfail.On(p.t, err)
	answers, err := command.StdoutPipe()
	testfail.On(p.t, err)
	testfail.On(p.t, command.Start())
	p.t.Cleanup(func() { _ = command.Wait() }) // the end of the test has killed it, unless it had stopped
	return &process{t: p.t, command: command, jobs: jobs, answers: bufio.NewScanner(answers)}
}

func (s *process) ask(tenant string) string {
	s.t.Helper()
	fmt.Fprintln(s.jobs, tenant, "Where is order 7?")
	if !s.answers.Scan() {
		s.t.Fatal("the service has exited")
	}
	return s.answers.Text()
}

// awaitAnswer repeats the question until the answer contains a text. A reload or a stored policy applies a moment later.
func (s *process) awaitAnswer(tenant, text string) {
	s.t.Helper()
	for deadline := time.Now().Add(testenv.HangTimeout); ; time.Sleep(50 * time.Millisecond) {
		got := s.ask(tenant)
		if strings.Contains(got, text) {
			s.t.Log(got)
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("the answer %q lacks %q", got, text)
		}
	}
}

func (s *process) reload() { testfail.On(s.t, s.command.Process.Signal(syscall.SIGHUP)) }

func (s *process) stop() {
	s.t.Helper()
	testfail.On(s.t, s.command.Process.Signal(syscall.SIGTERM))
	testfail.On(s.t, s.command.Wait())
}

func wantText(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Fatalf("%q lacks %q", got, text)
		}
	}
}

func TestService_AnswersReloadsAndHasTheCommands(t *testing.T) {
	testenv.Gate(t, "starts processes")
	binary, err := os.Executable()
	testfail.On(t, err)
	p := newProject(t, binary)
	service := p.start()
	wantText(t, service.ask("acme"), "acme: Order 7 has shipped.")
	wantText(t, p.runtime(0, "runs ls"), "support", "completed")

	p.edit("runtime.yaml", "acme: {specs: [support]}", "acme: {specs: []}")
	service.reload()
	service.awaitAnswer("acme", "acme: failed: ")
	wantText(t, service.ask("globex"), "globex: Order 7 has shipped.")
	service.stop()
}
