package membershiptest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	// nodeEnv, if set to a store's address, makes the test binary run as a node.
	nodeEnv = "MEMBERSHIPTEST_NODE_AT"
	// exitLost is the exit code of a node that lost its membership.
	exitLost = 3
)

// Main runs a package's tests, or runs as a child process of [Stories]. TestMain must exit with its result.
// The function open opens the store at an address.
func Main(m *testing.M, open func(ctx context.Context, address string) (membership.Leases, error)) int {
	address := os.Getenv(nodeEnv)
	if address == "" {
		return m.Run()
	}
	if err := runNode(open, address); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// runNode joins the cluster, and prints "done" for each input line while it is valid.
func runNode(open func(ctx context.Context, address string) (membership.Leases, error), address string) error {
	leases, err := open(context.Background(), address)
	if err != nil {
		return err
	}
	node, err := leaseholder.Start(context.Background(), leaseholder.Options{
		Self:   membership.Member{ID: fmt.Sprint("process ", os.Getpid()), Node: "process"},
		Leases: leases,
		Lease:  scenarioLease,
		Lost:   func(error) { os.Exit(exitLost) },
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, node.Self().ID)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if !node.Valid() {
			os.Exit(exitLost)
		}
		fmt.Fprintln(os.Stdout, "done")
	}
	node.Stop()
	return leases.Close()
}

// process is a node in a child process.
type process struct {
	command *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Scanner
	id      string
}

// startProcess starts a child process and waits until it is a member.
func startProcess(t *testing.T, address string) *process {
	t.Helper()
	command := exec.CommandContext(t.Context(), os.Args[0])
	command.Env = append(os.Environ(), nodeEnv+"="+address)
	command.Stderr = os.Stderr
	in, err := command.StdinPipe()
	testfail.On(t, err)
	out, err := command.StdoutPipe()
	testfail.On(t, err)
	testfail.On(t, command.Start())
	p := &process{command: command, in: in, out: bufio.NewScanner(out)}
	p.id = p.readLine()
	if p.id == "" {
		t.Fatalf("the process exited with %v", command.Wait())
	}
	return p
}

// readLine returns the next line of output, or "" after the process exits.
func (p *process) readLine() string {
	p.out.Scan()
	return p.out.Text()
}

// work sends one line of input.
func (p *process) work(t *testing.T) {
	t.Helper()
	_, err := fmt.Fprintln(p.in, "work")
	testfail.On(t, err)
}

// stop sends SIGSTOP and waits until the process has stopped.
func (p *process) stop(t *testing.T) {
	t.Helper()
	pid := p.command.Process.Pid
	testfail.On(t, p.command.Process.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("the process did not stop: %v (%v)", status, err)
	}
}

// resume sends SIGCONT and waits for the process to exit.
func (p *process) resume(t *testing.T) (output []string, code int) {
	t.Helper()
	testfail.On(t, p.command.Process.Signal(syscall.SIGCONT))
	return p.wait()
}

// wait returns the remaining output and the exit code.
func (p *process) wait() (output []string, code int) {
	for line := p.readLine(); line != ""; line = p.readLine() {
		output = append(output, line)
	}
	_ = p.command.Wait() // ProcessState has the result
	return output, p.command.ProcessState.ExitCode()
}
