package etcdtest

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const (
	// startTime is how long a server may take until it answers.
	startTime = 60 * time.Second
	// guarded runs the server until the standard input ends, which it does with the test's
	// process too; then the server is killed, and awaited.
	guarded = `"$@" & read -r _; kill -KILL $!; wait $!`
)

// Server is one server, over as many lives as a test gives it. Only the test's own
// goroutine starts and stops it.
type Server struct {
	tb                 testing.TB
	program, data      string
	clientURL, peerURL string
	output             printed
	// tls is a client's, and more what the server is told beyond that; nil without TLS.
	tls     *tls.Config
	more    []string
	command *exec.Cmd
	guard   io.Closer
}

// Start starts a server and waits until it answers. What it prints is told when the test
// fails.
func Start(tb testing.TB) *Server {
	tb.Helper()
	return start(tb, &Server{tb: tb, clientURL: freeURL(tb)})
}

// StartTLS starts a server that speaks TLS alone, and lets in whoever shows a certificate of
// its own authority, as clients with [Server.TLS] do.
func StartTLS(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{tb: tb, clientURL: strings.Replace(freeURL(tb), "http:", "https:", 1)}
	s.tls, s.more = certify(tb)
	return start(tb, s)
}

func start(tb testing.TB, s *Server) *Server {
	tb.Helper()
	s.program, s.data, s.peerURL = find(tb), filepath.Join(tb.TempDir(), "data"), freeURL(tb)
	tb.Cleanup(func() {
		if s.command != nil {
			s.Crash()
		}
		if tb.Failed() {
			tb.Logf("etcd printed:\n%s", s.output.String())
		}
	})
	s.Resume()
	return s
}

func find(tb testing.TB) string {
	tb.Helper()
	testenv.Heavy(tb, "needs etcd")
	if path, err := exec.LookPath("etcd"); err == nil {
		return path
	}
	testenv.Unavailable(tb, "this test needs etcd, which is not installed; on Debian it is the package etcd-server")
	return ""
}

func freeURL(tb testing.TB) string {
	tb.Helper()
	return "http://" + testenv.LoopbackAddress(tb)
}

// TLS is what a client needs to be let in; nil for a server without TLS.
func (s *Server) TLS() *tls.Config { return s.tls }

// URL is where clients reach the server; it stays the same.
func (s *Server) URL() string { return s.clientURL }

// Resume starts the server on what it has written, and waits until it answers.
func (s *Server) Resume() {
	s.tb.Helper()
	s.command = exec.Command("sh", append([]string{"-c", guarded, "etcdtest", s.program, "--data-dir=" + s.data,
		"--listen-client-urls=" + s.clientURL, "--advertise-client-urls=" + s.clientURL,
		"--listen-peer-urls=" + s.peerURL, "--initial-advertise-peer-urls=" + s.peerURL, "--initial-cluster=default=" + s.peerURL,
		"--heartbeat-interval=50", "--election-timeout=500", "--logger=zap", "--log-outputs=stderr"}, s.more...)...)
	s.command.Stdout, s.command.Stderr = &s.output, &s.output
	var err error
	if s.guard, err = s.command.StdinPipe(); err != nil {
		s.tb.Fatal(err)
	}
	if err := s.command.Start(); err != nil {
		s.tb.Fatal(err)
	}
	s.await()
}

func (s *Server) await() {
	s.tb.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.clientURL}, TLS: s.tls, Logger: zap.NewNop()})
	if err != nil {
		s.tb.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.tb.Context(), startTime)
	defer cancel()
	for {
		if _, err := client.Get(ctx, "any"); err == nil {
			return
		} else if ctx.Err() != nil {
			s.tb.Fatalf("etcd does not start: %v", err)
		}
	}
}

// Crash kills the server: connections break, and clients are refused until
// [Server.Resume].
func (s *Server) Crash() {
	s.tb.Helper()
	_ = s.guard.Close()
	_ = s.command.Wait() // it says that it was killed
	s.command = nil
}

// Do runs a change by hand.
func (s *Server) Do(change func(context.Context, *clientv3.Client) error) {
	s.tb.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.clientURL}, TLS: s.tls, Logger: zap.NewNop()})
	if err != nil {
		s.tb.Fatal(err)
	}
	defer client.Close()
	if err := change(s.tb.Context(), client); err != nil {
		s.tb.Fatal(fmt.Errorf("by hand: %w", err))
	}
}

// printed is what a server printed. It is safe for concurrent use.
type printed struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (p *printed) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(text)
}

func (p *printed) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}
