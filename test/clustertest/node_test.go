//go:build linux

package clustertest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

const (
	actorPort   = 7701
	controlPort = 7702
)

// rootCAFile holds the root CAs that the nodes trust.
const rootCAFile = "authorities.pem"

// node supervises a process of the real binary. Like a service manager, it restarts a process that exits
// unexpectedly.
type node struct {
	*namespace
	name, binary, directory string
	output                  *os.File
	control                 *http.Client

	mu      sync.Mutex
	process *exec.Cmd
	// wanted is set while the process should be restarted if it exits.
	wanted bool
	ended  chan struct{}
	// starts holds each process's start time, and exits counts unexpected exits.
	starts []time.Time
	exits  int
}

// newNode writes a node's files; all nodes have the same configuration.
func newNode(t *testing.T, number int, binary string, ca *linktest.CA, files map[string]string) *node {
	t.Helper()
	n := &node{namespace: newNamespace(t, number), name: fmt.Sprintf("n%d", number), binary: binary, directory: t.TempDir()}
	authority, certificate, key := ca.Files(t, n.name, n.address)
	for name, from := range map[string]string{"ca.pem": authority, "node.pem": certificate, "node-key.pem": key} {
		n.copy(name, from)
	}
	for name, text := range files {
		n.write(name, text)
	}
	keeper, err := mutualtls.Open(mutualtls.Files{CA: authority, Certificate: certificate, Key: key}, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	n.control = &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{TLSClientConfig: keeper.Client(n.address), DisableKeepAlives: true}}
	if n.output, err = os.Create(filepath.Join(cmp.Or(*keep, n.directory), n.name+".log")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.kill()
		_ = n.output.Close()
		if t.Failed() {
			t.Logf("%s printed:\n%s", n.name, n.logTail())
		}
	})
	return n
}

func (n *node) copy(name, from string) {
	data, err := os.ReadFile(from)
	if err != nil {
		n.t.Fatal(err)
	}
	n.write(name, string(data))
}

func (n *node) write(name, text string) {
	if err := os.WriteFile(filepath.Join(n.directory, name), []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) configuration() string { return filepath.Join(n.directory, "runtime.yaml") }

func (n *node) logTail() string {
	text, _ := os.ReadFile(n.output.Name())
	lines := strings.Split(string(text), "\n")
	return strings.Join(lines[max(0, len(lines)-60):], "\n")
}

// start starts the process and keeps it running.
func (n *node) start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.wanted = true
	n.spawn()
}

// commandLine returns the words that run the node's binary in its network namespace. The binary's path may have spaces.
func (n *node) commandLine(arguments string) []string {
	return slices.Concat(strings.Fields(n.enter()), []string{n.binary}, strings.Fields(arguments))
}

func (n *node) spawn() {
	words := n.commandLine("serve --log-level info --config " + n.configuration() + " --node " + n.name +
		" --listen " + hostPort(n.address, actorPort) + " --control " + hostPort(n.address, controlPort))
	n.process = exec.Command(words[0], words[1:]...)
	n.process.Env = append(os.Environ(), "SSL_CERT_FILE="+filepath.Join(n.directory, rootCAFile))
	n.process.Stdout, n.process.Stderr = n.output, n.output
	n.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	n.starts = append(n.starts, time.Now())
	if err := n.process.Start(); err != nil {
		n.t.Errorf("the node %s cannot be started: %v", n.name, err)
		return
	}
	ended := make(chan struct{})
	n.ended = ended
	go n.await(n.process, ended)
}

// instanceAt returns how many processes had been started by a given time.
func (n *node) instanceAt(at time.Time) (instance int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, began := range n.starts {
		if began.Before(at) {
			instance++
		}
	}
	return instance
}

// await waits for a process, and restarts it if the exit was unexpected.
func (n *node) await(process *exec.Cmd, ended chan struct{}) {
	_ = process.Wait()
	n.mu.Lock()
	if n.wanted {
		n.exits++
	}
	n.mu.Unlock()
	close(ended)
	time.Sleep(time.Second)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.wanted && n.process == process {
		n.spawn()
	}
}

func (n *node) kill() { n.stop(syscall.SIGKILL) }

// leave shuts the process down gracefully.
func (n *node) leave() { n.stop(syscall.SIGTERM) }

func (n *node) stop(how syscall.Signal) {
	n.mu.Lock()
	n.wanted = false
	process, ended := n.process, n.ended
	n.mu.Unlock()
	if process == nil {
		return
	}
	_ = process.Process.Signal(how)
	<-ended
}

// freeze pauses or resumes the process.
func (n *node) freeze(still bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	_ = n.process.Process.Signal(map[bool]syscall.Signal{true: syscall.SIGSTOP, false: syscall.SIGCONT}[still])
}

// command runs a CLI command in the node's network namespace.
func (n *node) command(arguments string) (string, error) {
	words := n.commandLine(arguments + " --config " + n.configuration())
	output, err := exec.CommandContext(n.t.Context(), words[0], words[1:]...).Output()
	if exit, ended := errors.AsType[*exec.ExitError](err); ended {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return string(output), err
}

// readiness returns the status of the control endpoint's /readyz, or 0 if it does not respond.
func (n *node) readiness() int {
	request, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "https://"+hostPort(n.address, controlPort)+"/readyz", nil)
	if err != nil {
		n.t.Fatal(err)
	}
	response, err := n.control.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}
