package link_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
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

// pair starts a cluster of two nodes. Each has its own loopback address and a certificate for it.
func pair(t *testing.T, authority *linktest.CA) (a, b *process) {
	t.Helper()
	members := map[string]string{"a": testenv.ReservePort(t, "127.0.0.1").String(), "b": testenv.ReservePort(t, "127.0.0.2").String()}
	return pairAt(t, authority, members, members)
}

// pairAt starts the nodes "a" and "b". The maps hold the address on which each listens, and the one that its peer dials.
func pairAt(t *testing.T, authority *linktest.CA, listening, members map[string]string) (a, b *process) {
	t.Helper()
	a = launch(t, authority, "a", listening["a"], members)
	b = launch(t, authority, "b", listening["b"], members)
	both := []*process{a, b}
	for _, one := range both {
		one.receive() // it listens
	}
	for _, one := range both {
		if _, err := one.input.Write([]byte{'\n'}); err != nil {
			t.Fatal(err)
		}
	}
	for _, one := range both {
		one.receive() // it has joined
	}
	return a, b
}

func launch(t *testing.T, authority *linktest.CA, name, listen string, members map[string]string) *process {
	t.Helper()
	host, _, err := net.SplitHostPort(members[name])
	if err != nil {
		t.Fatal(err)
	}
	ca, cert, key := authority.Files(t, name, host)
	text, err := json.Marshal(settings{Name: name, Address: listen, TLS: link.TLS{CA: ca, Certificate: cert, Key: key}, Members: members})
	if err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, name: name, address: members[name], running: exec.Command(testenv.SelfWithoutRace(t))}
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

// find returns an identity that is placed on owner, and the ID of its actor.
func (p *process) find(prefix string, owner *process) (identity, id string) {
	p.t.Helper()
	got := p.send(command{Do: "find", Identity: prefix, Address: owner.address})
	if got.Error != "" {
		p.t.Fatal(got.Error)
	}
	identity, id, _ = strings.Cut(got.Text, " ")
	return identity, id
}

// until repeats a command until the response satisfies a condition.
func (p *process) until(what string, cmd command, is func(response) bool) response {
	p.t.Helper()
	var got response
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
		if got = p.send(cmd); is(got) {
			return got
		}
		time.Sleep(20 * time.Millisecond)
	}
	p.t.Fatalf("node %s: timed out waiting for %s; last response: %+v", p.name, what, got)
	return got
}
