package cluster_test

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/bench/internal/page"
	"github.com/psych-systems/psych-go/cluster/link/linktest"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/pgdatabase/postgrestest"
)

var measuring = flag.Bool("table", false, "measure in full and update docs/internals/performance.md")

// effort sets the size of the measurements.
type effort struct {
	rounds, times, turns int
	// kills is how many nodes are killed.
	kills int
	lease time.Duration
}

var (
	short = effort{rounds: 1, times: 4, turns: 3, kills: 1, lease: 3 * time.Second}
	full  = effort{rounds: 7, times: 40, turns: 20, kills: 3, lease: 9 * time.Second}
)

// TestCluster runs every measurement on small inputs, or in full with -table. It never asserts timings.
func TestCluster(t *testing.T) {
	e := short
	if *measuring {
		e = full
	}
	program := testenv.SelfWithoutRace(t)
	var rows []string
	t.Run("remote call", func(t *testing.T) { rows = append(rows, measureRemote(t, newFixture(t, program, e), e)) })
	t.Run("killed node", func(t *testing.T) { rows = append(rows, measureKills(t, newFixture(t, program, e), e)) })
	t.Log("\n" + strings.Join(rows, "\n"))
	if *measuring && !t.Failed() {
		if err := page.Update("../../docs/internals/performance.md", "cluster", rows); err != nil {
			t.Fatal(err)
		}
	}
}

// fixture holds what the nodes share.
type fixture struct {
	t                         *testing.T
	program, database, server string
	ca                        *linktest.CA
	lease                     time.Duration
	nodes                     int
}

func newFixture(t *testing.T, program string, e effort) *fixture {
	t.Helper()
	tool := mcptest.Tool{Name: "echo", Annotations: `{"readOnlyHint":true}`}
	h := &fixture{
		t: t, program: program, ca: linktest.NewCA(t), lease: e.lease, database: postgrestest.Start(t).Database(),
		server: mcptest.NewServer(t, mcptest.Modern(), mcptest.WithoutListChanged(), mcptest.Cache(time.Hour, "public"), mcptest.Tools(tool)).URL(),
	}
	return h
}

// process is a running node.
type process struct {
	t       *testing.T
	name    string
	command *exec.Cmd
	stdin   io.WriteCloser
	stdout  *bufio.Scanner
	mu      sync.Mutex
}

// node starts a node on its own loopback address.
func (h *fixture) node() *process {
	h.nodes++
	given := settings{
		Name: fmt.Sprintf("n%d", h.nodes), Listen: testenv.ReservePort(h.t, fmt.Sprintf("127.0.0.%d", 10+h.nodes)).String(),
		Database: h.database, Server: h.server, Lease: h.lease,
	}
	ca, certificate, key := h.ca.Files(h.t, given.Name, fmt.Sprintf("127.0.0.%d", 10+h.nodes))
	given.TLS = mutualtls.Files{CA: ca, Certificate: certificate, Key: key}
	return h.start(given)
}

// alone starts a process without a cluster.
func (h *fixture) alone() *process { return h.start(settings{Database: h.database, Server: h.server}) }

func (h *fixture) start(given settings) *process {
	h.t.Helper()
	text, err := json.Marshal(given)
	if err != nil {
		h.t.Fatal(err)
	}
	p := &process{t: h.t, name: given.Name, command: exec.Command(h.program)}
	p.command.Env = append(os.Environ(), asNode+"="+string(text))
	p.command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p.command.Stderr = os.Stderr
	if p.stdin, err = p.command.StdinPipe(); err != nil {
		h.t.Fatal(err)
	}
	printed, err := p.command.StdoutPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	p.stdout = bufio.NewScanner(printed)
	p.stdout.Buffer(nil, 64<<20)
	if err := p.command.Start(); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(p.kill)
	p.read()
	return p
}

func (p *process) kill() {
	_ = p.command.Process.Kill()
	_ = p.command.Wait()
}

func (p *process) read() response {
	p.t.Helper()
	var done response
	if !p.stdout.Scan() {
		p.t.Fatalf("the node %s has exited", p.name)
	}
	if err := json.Unmarshal(p.stdout.Bytes(), &done); err != nil {
		p.t.Fatalf("%v: %s", err, p.stdout.Text())
	}
	return done
}

// do sends a command to the node and fails the test if any operation fails.
func (p *process) do(req request) response {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	text, err := json.Marshal(req)
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.stdin.Write(append(text, '\n')); err != nil {
		p.t.Fatal(err)
	}
	done := p.read()
	if done.Error != "" || done.Failed > 0 {
		p.t.Errorf("%s: %s: %d failed: %s", p.name, req.Do, done.Failed, done.Error)
	}
	return done
}

// owned returns the numbers of the tenants whose connections the node owns.
func (p *process) owned() map[int]bool {
	p.t.Helper()
	mine := map[int]bool{}
	for _, about := range p.do(request{Do: "owned"}).Owned {
		var tenant int
		if _, err := fmt.Sscanf(about, "t%d/", &tenant); err != nil {
			p.t.Fatalf("%v: %s", err, about)
		}
		mine[tenant] = true
	}
	return mine
}
