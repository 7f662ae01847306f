package npm

import (
	"bufio"
	"bytes"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

const (
	// startTimeout limits the wait for a server to listen.
	startTimeout = 60 * time.Second
	// commandTimeout limits one call of [Server.Order].
	commandTimeout = 20 * time.Second
	// The prefixes of the lines that preload.mjs prints.
	listeningPrefix = "listening on "
	requestPrefix   = "request "
	donePrefix      = "did "
)

// preload is a module that Node.js runs before the server's script. See preload.mjs for what it does.
//
//go:embed preload.mjs
var preload []byte

// Server is a restartable server that a Node.js script implements. Only the test's goroutine may start and
// stop it; the other methods are safe for concurrent use.
type Server struct {
	tb                testing.TB
	directory, script string
	arguments         []string
	port              uint16
	output            testenv.Output
	running           *process // nil while it is stopped

	mu       sync.Mutex
	origin   string
	requests []mcptest.Request
	lines    []string
}

// process is one instance of a server.
type process struct {
	command *exec.Cmd
	stdin   io.WriteCloser
	done    chan string   // receives each completed command
	ended   chan struct{} // closed when stdout ends
}

// Serve runs a script that starts a server, and waits until it listens on a free loopback port. The server
// exits when the test ends or the test process dies. Its output is logged if the test fails.
func Serve(tb testing.TB, directory, script string, arguments ...string) *Server {
	tb.Helper()
	needNode(tb)
	s := &Server{
		tb:        tb,
		directory: directory,
		script:    script,
		arguments: arguments,
		port:      testenv.ReservePort(tb, "127.0.0.1").Port(),
	}
	tb.Cleanup(func() {
		s.Stop()
		if tb.Failed() {
			tb.Logf("%s printed:\n%s", script, s.output.String())
		}
	})
	s.Start()
	return s
}

// Origin returns the server's scheme, host and port, which a restart does not change.
func (s *Server) Origin() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.origin
}

// Requests returns all requests that the server received, across restarts, oldest first.
func (s *Server) Requests() []mcptest.Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

// Printed counts how often the server printed line to stdout, across restarts.
func (s *Server) Printed(line string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := 0
	for _, printed := range s.lines {
		if printed == line {
			count++
		}
	}
	return count
}

// Lines returns the lines of stdout that start with the given prefix, with the prefix removed, across restarts
// and oldest first.
func (s *Server) Lines(word string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []string
	for _, printed := range s.lines {
		if line, begins := strings.CutPrefix(printed, word); begins {
			found = append(found, line)
		}
	}
	return found
}

// Order sends a command to the script, as the "order" event of its process, and waits for the handlers to
// return. Afterwards, all earlier output and requests are visible. Call it only on the test's goroutine.
func (s *Server) Order(order string) {
	s.tb.Helper()
	if _, err := io.WriteString(s.running.stdin, order+"\n"); err != nil {
		s.tb.Fatalf("cannot send a command to %s: %v", s.script, err)
	}
	select {
	case <-s.running.done:
	case <-s.running.ended:
		s.tb.Fatalf("%s exited before completing command %q", s.script, order)
	case <-time.After(commandTimeout):
		s.tb.Fatalf("%s did not complete command %q", s.script, order)
	}
}

// CutStreams breaks the connections of notification streams, which are the responses to GET and
// subscriptions/listen.
func (s *Server) CutStreams() { s.Order("cut") }

// Stop kills the server as a crash would. All connections break, and new ones are refused until
// [Server.Start].
func (s *Server) Stop() {
	if s.running == nil {
		return
	}
	_ = s.running.command.Process.Kill() // it may have exited
	<-s.running.ended
	_ = s.running.command.Wait() // it was killed
	_ = s.running.stdin.Close()
	s.running = nil
}

// Start starts a server that [Server.Stop] stopped, at its old address.
func (s *Server) Start() {
	s.tb.Helper()
	if s.running != nil {
		return
	}
	command := exec.Command("node", append([]string{
		"--import", "data:text/javascript;base64," + base64.StdEncoding.EncodeToString(preload), s.script,
	}, s.arguments...)...)
	command.Dir = s.directory
	command.Stderr = &s.output
	command.Env = append(os.Environ(), fmt.Sprint("MCPTEST_PORT=", s.port))
	orders, err := command.StdinPipe()
	testfail.On(s.tb, err)
	stdout, err := command.StdoutPipe()
	testfail.On(s.tb, err)
	testfail.On(s.tb, command.Start(), "node cannot be started:")
	s.running = &process{command: command, stdin: orders, done: make(chan string, 1), ended: make(chan struct{})}
	origin := make(chan string, 1)
	go s.read(stdout, origin, s.running) // exits when the server closes its stdout
	select {
	case at := <-origin:
		s.mu.Lock()
		s.origin = at
		s.mu.Unlock()
	case <-s.running.ended:
		s.tb.Fatalf("%s exited before it started listening", s.script)
	case <-time.After(startTimeout):
		s.tb.Fatalf("%s does not listen after %s", s.script, startTimeout)
	}
}

// read processes the server's stdout.
func (s *Server) read(stdout io.Reader, origin chan<- string, p *process) {
	defer close(p.ended)
	lines := bufio.NewReader(stdout)
	for {
		line, err := lines.ReadString('\n')
		line = strings.TrimSuffix(line, "\n")
		if at, found := strings.CutPrefix(line, listeningPrefix); found && len(origin) == 0 {
			origin <- at
		} else if report, found := strings.CutPrefix(line, requestPrefix); found {
			s.recordRequest(report)
		} else if order, found := strings.CutPrefix(line, donePrefix); found {
			p.done <- order
		} else if line != "" {
			fmt.Fprintln(&s.output, line)
			s.mu.Lock()
			s.lines = append(s.lines, line)
			s.mu.Unlock()
		}
		if err != nil {
			return
		}
	}
}

// recordRequest records a request that preload.mjs reported.
func (s *Server) recordRequest(report string) {
	var wire struct {
		Method, Path, Body string
		Header             map[string]any
	}
	if json.Unmarshal([]byte(report), &wire) != nil {
		fmt.Fprintln(&s.output, report)
		return
	}
	request, err := http.NewRequest(wire.Method, wire.Path, bytes.NewReader(nil))
	if err != nil {
		fmt.Fprintln(&s.output, report)
		return
	}
	for name, value := range wire.Header {
		if text, isText := value.(string); isText {
			request.Header.Set(name, text)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, mcptest.NewRequest(request, []byte(wire.Body)))
}
