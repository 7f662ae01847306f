package bench_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// roleVariable names the role that the test binary plays when it runs as a child process.
const roleVariable = "PSYCH_BENCH_ROLE"

var roles = map[string]func(args []string) error{}

// registerRole defines the main function of a child process and returns its name. The function
// must return when standard input closes. Call registerRole in a variable declaration.
func registerRole(name string, main func(args []string) error) string {
	roles[name] = main
	return name
}

// process is a child process that exchanges lines on its standard input and output.
type process struct {
	pid    int
	stdin  io.Writer
	stdout *bufio.Reader
}

// startRole runs the test binary in a role until the test ends.
func startRole(t testing.TB, role string, args ...string) *process {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	command := exec.Command(self, args...)
	command.Env = append(os.Environ(), roleVariable+"="+role)
	return startProcess(t, command)
}

// startProcess runs a command until the test ends.
func startProcess(t testing.TB, command *exec.Cmd) *process {
	t.Helper()
	if command.Stderr == nil {
		command.Stderr = os.Stderr
	}
	stdin, err := command.StdinPipe()
	must(t, err)
	stdout, err := command.StdoutPipe()
	must(t, err)
	must(t, command.Start())
	t.Cleanup(func() {
		_ = command.Process.Kill() // it may have exited
		_ = command.Wait()
	})
	return &process{command.Process.Pid, stdin, bufio.NewReader(stdout)}
}

func (p *process) readLine(t testing.TB) string {
	t.Helper()
	line, err := p.stdout.ReadString('\n')
	must(t, err)
	return strings.TrimSpace(line)
}

// request sends one line and returns the next line of output.
func (p *process) request(t testing.TB, words ...any) string {
	t.Helper()
	_, err := fmt.Fprintln(p.stdin, words...)
	must(t, err)
	return p.readLine(t)
}

// cpu returns the user and system time that the process has used, on all threads.
func (p *process) cpu(t testing.TB) time.Duration {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("reading another process's CPU clock requires Linux")
	}
	used, err := cpuOf(p.pid)
	must(t, err)
	return used
}

func cpuOf(pid int) (time.Duration, error) {
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|2), &used) // the ID that clock_getcpuclockid(3) returns
	return time.Duration(used.Nano()), err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sized returns large under -table and small otherwise.
func sized[T any](small, large T) T {
	if *measuring {
		return large
	}
	return small
}
