//go:build linux

package clustertest

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

var (
	form     = flag.String("cluster", "", "the scenario: short, long, outages or upgrade")
	seed     = flag.Int64("seed", 0, "the seed of the faults; 0 picks one")
	long     = flag.Duration("for", 0, "duration of the long form (default 1h), or of each outage in the outages form (default 3m)")
	batch    = flag.Int("runs", 500, "Runs per outage in the outages form")
	previous = flag.String("previous", "", "absolute path of the binary that the upgrade form starts from")
	only     = flag.String("only", "", "inject only the fault or outage of this name")
	keep     = flag.String("keep", "", "directory in which to keep the nodes' logs")
)

// isolatedEnv is set once the process has its own network namespace.
const isolatedEnv = "PSYCH_CLUSTERTEST_WORLD"

// hubAddress is the address of the external servers.
const hubAddress = "10.77.0.1"

func TestMain(m *testing.M) {
	flag.Parse()
	if *form == "" || os.Getenv(isolatedEnv) != "" {
		os.Exit(m.Run())
	}
	os.Exit(runIsolated())
}

// runIsolated re-executes the test in a new network namespace without outside access.
func runIsolated() int {
	again := exec.Command("/proc/self/exe", os.Args[1:]...)
	again.Env = append(os.Environ(), isolatedEnv+"=1")
	again.Stdin, again.Stdout, again.Stderr = os.Stdin, os.Stdout, os.Stderr
	again.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := again.Run()
	if again.ProcessState != nil {
		return again.ProcessState.ExitCode()
	}
	fmt.Fprintf(os.Stderr, "NOT TESTED: a network namespace cannot be made, for which one must be root: %v\n", err)
	if os.Getenv("CI") == "true" {
		return 1
	}
	return 0
}

// makeHub creates the bridge that connects all nodes.
func makeHub(t *testing.T) {
	t.Helper()
	for _, command := range []string{
		"ip link set lo up",
		"ip link add hub type bridge",
		"ip address add " + hubAddress + "/24 dev hub",
		"ip link set hub up",
	} {
		run(t, command)
	}
}

// run runs a command, which it splits at spaces.
func run(t *testing.T, command string) {
	t.Helper()
	words := strings.Fields(command)
	if output, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", command, err, output)
	}
}

// namespace is a node's network namespace.
type namespace struct {
	t *testing.T
	// holder is a process that keeps the namespace alive.
	holder  *exec.Cmd
	number  int
	address string
}

func newNamespace(t *testing.T, number int) *namespace {
	t.Helper()
	n := &namespace{t: t, number: number, address: fmt.Sprintf("10.77.0.%d", 10+number)}
	n.holder = exec.Command("sleep", "infinity")
	n.holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := n.holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// The kernel would delete the link only later, when the next cluster may already need its name.
		_ = exec.Command("ip", "link", "delete", n.outside()).Run()
		_ = n.holder.Process.Kill()
		_ = n.holder.Wait()
	})
	run(t, fmt.Sprintf("ip link add %s type veth peer name %s", n.outside(), n.inside()))
	run(t, fmt.Sprintf("ip link set %s netns %d", n.inside(), n.holder.Process.Pid))
	run(t, fmt.Sprintf("ip link set %s master hub", n.outside()))
	run(t, fmt.Sprintf("ip link set %s up", n.outside()))
	n.run("ip address add " + n.address + "/24 dev " + n.inside())
	n.run("ip link set " + n.inside() + " up")
	n.run("ip link set lo up")
	return n
}

func (n *namespace) outside() string { return fmt.Sprintf("out%d", n.number) }
func (n *namespace) inside() string  { return fmt.Sprintf("in%d", n.number) }

// enter returns the command prefix that runs a program in the namespace.
func (n *namespace) enter() string { return fmt.Sprintf("nsenter -t %d -n", n.holder.Process.Pid) }

func (n *namespace) run(command string) {
	n.t.Helper()
	run(n.t, n.enter()+" "+command)
}

// cut takes the node's link down, or brings it back up.
func (n *namespace) cut(off bool) {
	run(n.t, fmt.Sprintf("ip link set %s %s", n.outside(), map[bool]string{true: "down", false: "up"}[off]))
}

// cutFrom drops the node's packets to another node, or stops dropping them.
func (n *namespace) cutFrom(other *namespace, off bool) {
	n.run(fmt.Sprintf("ip route %s blackhole %s/32", map[bool]string{true: "add", false: "delete"}[off], other.address))
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, fmt.Sprint(port)) }
