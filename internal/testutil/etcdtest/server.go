package etcdtest

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/certgen"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	startTimeout = 60 * time.Second
	// superviseScript runs the server until standard input closes, which also happens if the test process
	// dies. It then kills the server and waits for it.
	superviseScript = `"$@" & read -r _; kill -KILL $!; wait $!`
)

// Server is an etcd server that can be restarted. Only the test's goroutine may start and stop it.
type Server struct {
	tb                 testing.TB
	program, data      string
	clientURL, peerURL string
	output             testenv.Output
	// tls is the client configuration, and tlsFlags holds the server's flags. Both are nil without TLS.
	tls      *tls.Config
	tlsFlags []string
	command  *exec.Cmd
	guard    io.Closer
}

// Start starts a server and waits until it responds. Its output is logged if the test fails.
func Start(tb testing.TB) *Server {
	tb.Helper()
	return start(tb, &Server{tb: tb, clientURL: freeURL(tb)})
}

// StartTLS is like [Start], but the server requires the client certificate in [Server.TLS].
func StartTLS(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{tb: tb, clientURL: strings.Replace(freeURL(tb), "http:", "https:", 1)}
	s.tls, s.tlsFlags = certify(tb)
	return start(tb, s)
}

func start(tb testing.TB, s *Server) *Server {
	tb.Helper()
	s.program = find(tb)
	s.data = filepath.Join(tb.TempDir(), "data")
	s.peerURL = freeURL(tb)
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

// TLS returns the client configuration, or nil for a server without TLS.
func (s *Server) TLS() *tls.Config { return s.tls }

// URL returns the client URL, which does not change across restarts.
func (s *Server) URL() string { return s.clientURL }

// Resume starts the server with its existing data, and waits until it responds.
func (s *Server) Resume() {
	s.tb.Helper()
	s.command = exec.Command("sh", append([]string{"-c", superviseScript, "etcdtest", s.program, "--data-dir=" + s.data,
		"--listen-client-urls=" + s.clientURL, "--advertise-client-urls=" + s.clientURL,
		"--listen-peer-urls=" + s.peerURL, "--initial-advertise-peer-urls=" + s.peerURL, "--initial-cluster=default=" + s.peerURL,
		"--heartbeat-interval=50", "--election-timeout=500", "--logger=zap", "--log-outputs=stderr"}, s.tlsFlags...)...)
	s.command.Stdout = &s.output
	s.command.Stderr = &s.output
	var err error
	if s.guard, err = s.command.StdinPipe(); err != nil {
		s.tb.Fatal(err)
	}
	testfail.On(s.tb, s.command.Start())
	s.await()
}

func (s *Server) await() {
	s.tb.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.clientURL}, TLS: s.tls, Logger: zap.NewNop()})
	testfail.On(s.tb, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.tb.Context(), startTimeout)
	defer cancel()
	for {
		_, err := client.Get(ctx, "any")
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			s.tb.Fatalf("etcd does not start: %v", err)
		}
	}
}

// Crash kills the server: connections break, and clients are refused until
// [Server.Resume].
func (s *Server) Crash() {
	s.tb.Helper()
	_ = s.guard.Close()
	_ = s.command.Wait() // reports the kill
	s.command = nil
}

// Do calls change with a direct etcd client, as an operator would.
func (s *Server) Do(change func(context.Context, *clientv3.Client) error) {
	s.tb.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{s.clientURL}, TLS: s.tls, Logger: zap.NewNop()})
	testfail.On(s.tb, err)
	defer client.Close()
	testfail.On(s.tb, change(s.tb.Context(), client), "manual change:")
}

// certify creates one self-signed certificate for both client and server. It returns the
// client's configuration and the server's flags.
func certify(tb testing.TB) (client *tls.Config, server []string) {
	tb.Helper()
	pair, err := certgen.New(certgen.Request{
		Name:  "etcdtest",
		Hosts: []string{"127.0.0.1"},
		Usage: certgen.PeerUsage,
		CA:    true,
	}, nil)
	directory := tb.TempDir()
	cert := filepath.Join(directory, "certificate.pem")
	key := filepath.Join(directory, "key.pem")
	testfail.On(tb, errors.Join(err, os.WriteFile(cert, pair.CertPEM, 0o600), os.WriteFile(key, pair.KeyPEM, 0o600)))
	return &tls.Config{RootCAs: pair.Pool(), Certificates: []tls.Certificate{pair.TLS}, MinVersion: tls.VersionTLS12},
		[]string{"--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + cert, "--client-cert-auth"}
}
