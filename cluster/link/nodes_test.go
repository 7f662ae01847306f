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

	"github.com/psych-systems/psych-go/cluster/link"
	"github.com/psych-systems/psych-go/cluster/link/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// process is a node in a process of its own.
type process struct {
	t       *testing.T
	name    string
	address string
	running *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
	logged  lines
}

// lines is what a process logs.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(text)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// pair starts a cluster of two nodes, each at a loopback address of its own, which its
// certificate names.
func pair(t *testing.T, authority *linktest.CA) (a, b *process) {
	t.Helper()
	path := testenv.SelfWithoutRace(t)
	members := map[string]string{"a": testenv.ReservePort(t, "127.0.0.1").String(), "b": testenv.ReservePort(t, "127.0.0.2").String()}
	a, b = launch(t, authority, path, "a", members), launch(t, authority, path, "b", members)
	for _, one := range []*process{a, b} {
		one.heard()
	}
	return a, b
}

func launch(t *testing.T, authority *linktest.CA, path, name string, members map[string]string) *process {
	t.Helper()
	host, _, err := net.SplitHostPort(members[name])
	if err != nil {
		t.Fatal(err)
	}
	ca, cert, key := authority.Files(t, name, host)
	text, err := json.Marshal(settings{Name: name, Address: members[name], TLS: link.TLS{CA: ca, Certificate: cert, Key: key}, Members: members})
	if err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, name: name, address: members[name], running: exec.Command(path)}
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

// say has the node do something, and returns its answer. It must be alive.
func (p *process) say(asked command) answer {
	p.t.Helper()
	text, err := json.Marshal(asked)
	if err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.input.Write(append(text, '\n')); err != nil {
		p.t.Fatalf("node %s does not live any more: %v", p.name, err)
	}
	return p.heard()
}

func (p *process) heard() answer {
	p.t.Helper()
	line, err := p.output.ReadBytes('\n')
	if err != nil {
		p.t.Fatalf("node %s does not live any more: %v", p.name, err)
	}
	var said answer
	if err := json.Unmarshal(line, &said); err != nil {
		p.t.Fatalf("node %s said %q: %v", p.name, line, err)
	}
	return said
}

// find is an identity that a node owns, and the id of its actor there.
func (p *process) find(prefix string, owner *process) (identity, id string) {
	p.t.Helper()
	said := p.say(command{Do: "find", Identity: prefix, Address: owner.address})
	if said.Error != "" {
		p.t.Fatal(said.Error)
	}
	identity, id, _ = strings.Cut(said.Text, " ")
	return identity, id
}

// until asks again and again, for as long as a slow machine may take.
func (p *process) until(what string, asked command, is func(answer) bool) answer {
	p.t.Helper()
	var said answer
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
		if said = p.say(asked); is(said) {
			return said
		}
		time.Sleep(20 * time.Millisecond)
	}
	p.t.Fatalf("node %s: %s did not come about; it says %+v", p.name, what, said)
	return said
}
