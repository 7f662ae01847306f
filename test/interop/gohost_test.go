package interop_test

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/mcptest"
)

// instance is an in-process server between one start and the next stop.
type instance interface {
	http.Handler
	// change adds or removes a tool and notifies clients.
	change(what, name string)
	// close releases whatever would outlive the server's connections.
	close()
}

// hosted is a server of a Go SDK on a real socket.
type hosted struct {
	*mcptest.Host
	create  func(*hosted) instance
	current atomic.Pointer[instance]

	mu  sync.Mutex
	ran map[string]int
	// stopped is closed when the current instance stops.
	stopped chan struct{}
}

func host(t testing.TB, create func(*hosted) instance) *hosted {
	t.Helper()
	s := &hosted{create: create, ran: map[string]int{}}
	s.reset()
	s.Host = mcptest.NewHost(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.current.Load()).ServeHTTP(w, r) }))
	t.Cleanup(s.Stop)
	return s
}

// reset creates an instance without any earlier state, as a new process would.
func (s *hosted) reset() {
	s.stopped = make(chan struct{})
	now := s.create(s)
	s.current.Store(&now)
}

func (s *hosted) Origin() string { return s.URL() }

func (s *hosted) Ran(tool string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ran[tool]
}

// countRun records one execution of a tool.
func (s *hosted) countRun(tool string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ran[tool]++
}

// Order implements [server]. It supports the commands that change the tools.
func (s *hosted) Order(order string) {
	if what, name, changes := strings.Cut(order, " "); changes {
		(*s.current.Load()).change(what, name)
	}
}

func (s *hosted) Stop() {
	select {
	case <-s.stopped:
		return
	default:
	}
	s.Kill()
	close(s.stopped)
	s.Host.Stop()
	(*s.current.Load()).close()
}

// startTime simulates process startup. It lets a client notice that its keep-alive connections have closed.
const startTime = 200 * time.Millisecond

func (s *hosted) Start() {
	time.Sleep(startTime)
	s.reset()
	s.Host.Start()
}
