package bench_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

// asPeer is the environment variable that makes the test binary run as a server. Its value is the kind of
// server.
const asPeer = "PSYCH_BENCH_PEER"

// The kinds of servers.
const (
	kindStub = "stub"
	kindTLS  = "stub over HTTP/2"
	kindSlow = "slow stub"
)

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVariable); role != "" {
		if err := roles[role](os.Args[1:]); err != nil {
			panic(err)
		}
		return
	}
	if kind := os.Getenv(asPeer); kind != "" {
		servePeer(kind)
		return
	}
	flag.Parse()
	goleak.VerifyTestMain(m)
}

// servePeer serves until standard input closes, which happens when the parent exits.
func servePeer(kind string) {
	server := httptest.NewUnstartedServer(newStub())
	switch kind {
	case kindTLS:
		server.EnableHTTP2 = true
		server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}, MinVersion: tls.VersionTLS12}
		server.StartTLS()
	case kindSlow:
		server.Config.Handler = newSlowStub()
		server.EnableHTTP2 = true
		server.StartTLS()
	default:
		server.Start()
	}
	certificate := ""
	if server.Certificate() != nil {
		certificate = base64.StdEncoding.EncodeToString(server.Certificate().Raw)
	}
	fmt.Println(server.URL, certificate)
	_, _ = io.Copy(io.Discard, os.Stdin)
	server.CloseClientConnections()
}

// peer is a server in a process of its own.
type peer struct {
	origin string
	// line is the server's startup line, from which other processes can find it.
	line string
	// roots trusts the server's certificate. It is nil without TLS.
	roots *x509.CertPool
}

// newPeer starts a server that stops when the test finishes.
func newPeer(t testing.TB, kind string) peer {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	command := exec.Command(self)
	command.Env = append(os.Environ(), asPeer+"="+kind)
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = stdin.Close()
		_ = command.Wait()
	})
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatalf("the server of kind %s does not start: %v", kind, err)
	}
	return peerOf(t, line)
}

// peerOf parses a server's startup line.
func peerOf(t testing.TB, line string) peer {
	t.Helper()
	origin, certificate, _ := strings.Cut(strings.TrimSpace(line), " ")
	p := peer{origin: origin, line: line}
	if certificate != "" {
		raw, err := base64.StdEncoding.DecodeString(certificate)
		if err != nil {
			t.Fatal(err)
		}
		parsed, err := x509.ParseCertificate(raw)
		if err != nil {
			t.Fatal(err)
		}
		p.roots = x509.NewCertPool()
		p.roots.AddCert(parsed)
	}
	return p
}

// client returns an HTTP client for the server, without keep-alive.
func (p peer) client() *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: p.roots, MinVersion: tls.VersionTLS12},
	}}
}

// received returns how many requests with a method the stub has received.
func (p peer) received(t testing.TB, method string) int {
	t.Helper()
	response, err := p.client().Get(p.origin + "/received")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var all map[string]int
	if err := json.NewDecoder(response.Body).Decode(&all); err != nil {
		t.Fatal(err)
	}
	return all[method]
}
