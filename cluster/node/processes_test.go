package node_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// process is a node in a child process.
type process struct {
	t       *testing.T
	name    string
	address string
	running *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
	logged  syncBuffer
}

// syncBuffer collects a process's log.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *syncBuffer) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(text)
}

func (l *syncBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// launch starts a node, and waits until it is a member.
func launch(t *testing.T, program string, authority *linktest.CA, given settings) *process {
	t.Helper()
	host, _, err := net.SplitHostPort(given.Listen)
	if err != nil {
		t.Fatal(err)
	}
	ca, certificate, key := authority.Files(t, given.Name, host)
	given.TLS = link.TLS{CA: ca, Certificate: certificate, Key: key}
	given.Seed = testenv.Seed(t)
	text, err := json.Marshal(given)
	if err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, name: given.Name, address: given.Listen, running: exec.Command(program)}
	p.running.Env = append(os.Environ(), childVariable+"="+string(text))
	p.running.Stderr = &p.logged
	if p.input, err = p.running.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	output, err := p.running.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.output = bufio.NewReader(output)
	if err := p.running.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.running.Process.Kill()
		_ = p.running.Wait()
		if t.Failed() {
			t.Logf("node %s logged:\n%s", p.name, p.logged.String())
		}
	})
	p.receive()
	return p
}

// send sends a command and returns the response. It fails the test if the node has exited.
func (p *process) send(cmd command) response {
	p.t.Helper()
	text, err := json.Marshal(cmd)
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.input.Write(append(text, '\n')); err != nil {
		p.t.Fatalf("node %s has exited: %v", p.name, err)
	}
	return p.receive()
}

func (p *process) receive() response {
	p.t.Helper()
	line, err := p.output.ReadBytes('\n')
	if err != nil {
		p.t.Fatalf("node %s has exited: %v", p.name, err)
	}
	var got response
	if err := json.Unmarshal(line, &got); err != nil {
		p.t.Fatalf("node %s printed %q: %v", p.name, line, err)
	}
	return got
}

// until polls the node's state until it satisfies a condition.
func (p *process) until(what string, is func(response) bool) response {
	p.t.Helper()
	var got response
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if got = p.send(command{Do: "state"}); is(got) {
			return got
		}
	}
	p.t.Fatalf("node %s: timed out waiting for %s", p.name, what)
	return got
}

// owned returns a tenant whose connection, according to p, belongs to the given node.
func (p *process) owned(by *process) int {
	p.t.Helper()
	for tenant := range tenants {
		if p.send(command{Do: "owner", Tenant: tenant}).Text == by.address {
			return tenant
		}
	}
	p.t.Fatalf("node %s owns nothing", by.name)
	return 0
}
