package interop_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/mcptest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pythonFile returns the path of a script or requirements file.
func pythonFile(name string) string {
	path := testenv.Path("test", "interop", "testdata", "python", name)
	scripts, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*.py"))
	for _, script := range scripts {
		_, _ = os.Stat(script) // makes the cached test result depend on the script
	}
	return path
}

func pythonEnv(t testing.TB, requirements string) venv.Env {
	t.Helper()
	return venv.Install(t, pythonFile(requirements+".txt"))
}

// runPython runs a script, which fails the test by exiting with an error.
func runPython(t testing.TB, requirements, script string, arguments ...string) {
	t.Helper()
	command := pythonEnv(t, requirements).Command(t, "python", append([]string{pythonFile(script)}, arguments...)...)
	if output, err := command.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", script, err, output)
	}
}

// listener is a process that listens on a loopback port.
type listener struct {
	t       testing.TB
	address netip.AddrPort
	command func() *exec.Cmd
	output  *os.File
	// kill is nil while the process is stopped.
	kill func()
}

// listen starts a command that listens at address. Its output is logged if the test fails.
func listen(t testing.TB, address netip.AddrPort, command func() *exec.Cmd) *listener {
	t.Helper()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	must(t, err)
	l := &listener{t: t, address: address, command: command, output: output}
	t.Cleanup(func() {
		l.Stop()
		_ = output.Close()
		if printed, _ := os.ReadFile(output.Name()); t.Failed() {
			t.Logf("the server's output ends with:\n%s", printed[max(0, len(printed)-3000):])
		}
	})
	l.Start()
	return l
}

func (l *listener) Origin() string { return "http://" + l.address.String() }

func (l *listener) Start() {
	l.t.Helper()
	if l.kill != nil {
		return
	}
	command, exited := l.command(), make(chan struct{})
	command.Stdout, command.Stderr = l.output, l.output
	must(l.t, command.Start())
	go func() { _ = command.Wait(); close(exited) }()
	l.kill = func() { _ = command.Process.Kill(); <-exited }
	for deadline := time.After(5 * time.Minute); ; {
		if connection, err := new(net.Dialer).DialContext(l.t.Context(), "tcp", l.address.String()); err == nil {
			_ = connection.Close()
			return
		}
		select {
		case <-exited:
			l.t.Fatalf("%s exited before it started listening", command)
		case <-deadline:
			l.t.Fatalf("%s does not listen", command)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (l *listener) Stop() {
	if l.kill != nil {
		l.kill()
		l.kill = nil
	}
}

// pythonServer is a script that uses serving.py. It implements [server].
type pythonServer struct {
	*listener

	mu       sync.Mutex
	log      *bufio.Reader
	partial  []byte // an incomplete last line of the log
	requests []mcptest.Request
	ran      map[string]int
}

func servePython(t testing.TB, requirements, script string, arguments ...string) *pythonServer {
	t.Helper()
	env, address := pythonEnv(t, requirements), testenv.ReservePort(t, "127.0.0.1")
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return &pythonServer{log: bufio.NewReader(log), ran: map[string]int{}, listener: listen(t, address, func() *exec.Cmd {
		command := env.Command(t, "python", append([]string{pythonFile(script)}, arguments...)...)
		command.Env = append(command.Env, fmt.Sprint("PORT=", address.Port()), "LOG="+log.Name())
		return command
	})}
}

// readLog reads the events that were reported since its last call. The caller holds mu.
func (s *pythonServer) readLog() {
	for {
		line, err := s.log.ReadBytes('\n')
		if s.partial = append(s.partial, line...); err != nil {
			return
		}
		var event struct {
			Ran, Method, Path, Body string
			Header                  map[string]string
		}
		must(s.t, json.Unmarshal(s.partial, &event))
		if s.partial = nil; event.Ran != "" {
			s.ran[event.Ran]++
			continue
		}
		request := httptest.NewRequestWithContext(s.t.Context(), event.Method, event.Path, nil)
		for name, value := range event.Header {
			request.Header.Set(name, value)
		}
		s.requests = append(s.requests, mcptest.NewRequest(request, []byte(event.Body)))
	}
}

func (s *pythonServer) Requests() []mcptest.Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readLog()
	return slices.Clone(s.requests)
}

func (s *pythonServer) Ran(tool string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readLog()
	return s.ran[tool]
}

func (s *pythonServer) Order(order string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.Origin()+"/order/"+order, nil)
	must(s.t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	must(s.t, err)
	if _ = response.Body.Close(); response.StatusCode != http.StatusNoContent {
		s.t.Fatalf("the command %q got %s", order, response.Status)
	}
}

func (s *pythonServer) CutStreams() { s.Order("cut") }

// pythonSuite starts a server with this project's test tools.
func pythonSuite(requirements, script, transport string) func(testing.TB) server {
	return func(t testing.TB) server { return servePython(t, requirements, script, "suite", transport) }
}
