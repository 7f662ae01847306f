package control_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNode is a [control.Node] whose responses the test sets.
type fakeNode struct {
	ready   atomic.Pointer[control.Readiness]
	cluster func(context.Context) (control.Cluster, error)
	drain   func(context.Context) error
	drains  atomic.Int64

	failedReloads atomic.Int64
}

func (d *fakeNode) ReloadFailed(error) { d.failedReloads.Add(1) }

func (d *fakeNode) Ready() control.Readiness { return *d.ready.Load() }

func (d *fakeNode) Cluster(ctx context.Context) (control.Cluster, error) { return d.cluster(ctx) }

func (d *fakeNode) Drain(ctx context.Context) error {
	d.drains.Add(1)
	return d.drain(ctx)
}

// endpoint is a server for a fakeNode, with its CA and log.
type endpoint struct {
	*control.Server
	node      *fakeNode
	authority *linktest.CA
	logged    *observer.ObservedLogs
	keyFile   string
}

func serve(t *testing.T) *endpoint {
	t.Helper()
	e := &endpoint{node: &fakeNode{}, authority: linktest.NewCA(t)}
	e.node.ready.Store(&control.Readiness{Ready: true, Node: "a", Member: true})
	core, logged := observer.New(zap.InfoLevel)
	e.logged = logged
	ca, cert, key := e.authority.Files(t, "a", "127.0.0.1")
	e.keyFile = key
	server, err := control.Serve(t.Context(), control.Options{
		Listen: "127.0.0.1:0", TLS: control.TLS{CA: ca, Certificate: cert, Key: key}, Node: e.node, Logger: zap.New(core),
	})
	if err != nil {
		t.Fatal(err)
	}
	e.Server = server
	t.Cleanup(server.Close)
	return e
}

// client returns a client that has a certificate from authority and trusts only it.
func (e *endpoint) client(t *testing.T, authority *linktest.CA) *control.Client {
	t.Helper()
	ca, cert, key := authority.Files(t, "operator")
	client, err := control.Dial(e.Address(), control.TLS{CA: ca, Certificate: cert, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// tlsConfig returns a client configuration that trusts the endpoint.
func (e *endpoint) tlsConfig(certificates ...tls.Certificate) *tls.Config {
	return &tls.Config{RootCAs: e.authority.Pool(), ServerName: "127.0.0.1", Certificates: certificates, MinVersion: tls.VersionTLS12}
}

func (e *endpoint) operator() tls.Certificate {
	return e.authority.Issue(linktest.Certificate{Node: "operator"})
}

func TestServe_ReportsAFailedReloadOnce(t *testing.T) {
	e := serve(t)
	if err := os.WriteFile(e.keyFile, []byte("no key"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := e.client(t, e.authority).Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got := e.node.failedReloads.Load(); got != 1 {
		t.Errorf("%d failed reloads were reported, want 1", got)
	}
}

func TestClient_Ready(t *testing.T) {
	e := serve(t)
	client := e.client(t, e.authority)
	for _, want := range []control.Readiness{
		{Ready: true, Node: "a", Member: true},
		{Node: "a", Member: true, Draining: true, Why: "the node drains"},
		{Node: "a", Why: "the lease was lost"},
	} {
		e.node.ready.Store(&want)
		if got, err := client.Ready(t.Context()); err != nil || got != want {
			t.Errorf("got %+v, %v", got, err)
		}
	}
	transport := &http.Transport{TLSClientConfig: e.tlsConfig(e.operator())}
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport}).Get("https://" + e.Address() + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusServiceUnavailable || string(text) != `{"ready":false,"node":"a","member":false,"draining":false,"why":"the lease was lost"}`+"\n" {
		t.Errorf("a probe reads %d: %s", response.StatusCode, text)
	}
}

func TestClient_Cluster(t *testing.T) {
	e := serve(t)
	client := e.client(t, e.authority)
	joined := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	want := control.Cluster{Nodes: []control.Member{
		{Name: "a", ID: "x1", Address: "a.example:7000", State: control.StateMember, Epoch: 7, Joined: joined, Connections: 1, Runs: 2,
			Owned: []control.Owned{{Kind: "connection", Identity: "0f3a", Epoch: 3, Since: joined, About: "acme at https://mcp.example.com"}}},
		{Name: "b", ID: "x2", Address: "b.example:7000", State: control.StateUnreachable, Epoch: 1, Joined: joined},
	}}
	for range 20_000 {
		want.Nodes[0].Owned = append(want.Nodes[0].Owned, control.Owned{Kind: "run", Identity: strings.Repeat("f", 64), Epoch: 1, Since: joined})
	}
	e.node.cluster = func(context.Context) (control.Cluster, error) { return want, nil }
	got, err := client.Cluster(t.Context())
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("a cluster of %d nodes came as %d (%v)", len(want.Nodes), len(got.Nodes), err)
	}

	e.node.cluster = func(context.Context) (control.Cluster, error) {
		return control.Cluster{}, failure.New(failure.KindBusy, "the node is busy", errors.New("hunter2"))
	}
	var busy *failure.Busy
	if _, err := client.Cluster(t.Context()); !errors.As(err, &busy) || err.Error() != "the node is busy" {
		t.Errorf("a busy node: %v", err)
	}
	e.node.cluster = func(context.Context) (control.Cluster, error) { return control.Cluster{}, errors.New("hunter2") }
	if _, err := client.Cluster(t.Context()); failure.KindOf(err) != failure.KindInternal || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("a node that fails: %v", err)
	}
	e.node.cluster = func(context.Context) (control.Cluster, error) { panic("hunter2") }
	if _, err := client.Cluster(t.Context()); failure.KindOf(err) != failure.KindInternal || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("a node that panics: %v", err)
	}
	if _, err := client.Ready(t.Context()); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

// Concurrent requests share one drain. A disconnect does not stop it, and a request after a failure retries
// it.
func TestServer_DrainsOnce(t *testing.T) {
	e := serve(t)
	client := e.client(t, e.authority)
	began, finish := make(chan struct{}, 8), make(chan error)
	e.node.drain = func(ctx context.Context) error {
		began <- struct{}{}
		select {
		case err := <-finish:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	cancelable, leave := context.WithCancel(t.Context())
	left := make(chan error, 1)
	go func() { left <- client.Drain(cancelable) }()
	<-began
	leave()
	var unreachable *control.Unreachable
	if err := <-left; !errors.As(err, &unreachable) {
		t.Errorf("canceled Drain = %v, want Unreachable", err)
	}

	results := make(chan error, 3)
	for range cap(results) {
		go func() { results <- client.Drain(t.Context()) }()
	}
	finish <- failure.New(failure.KindInternal, "a Run would not stop", nil)
	for range cap(results) {
		select {
		case err := <-results:
			if err == nil || err.Error() != "a Run would not stop" {
				t.Errorf("a failed drain: %v", err)
			}
		case <-began: // a request that arrived after the failure started a retry
			finish <- failure.New(failure.KindInternal, "a Run would not stop", nil)
			if err := <-results; err == nil {
				t.Error("a failed drain reported success")
			}
		}
	}
	go func() { results <- client.Drain(t.Context()) }()
	<-began
	finish <- nil
	if err := <-results; err != nil {
		t.Errorf("a drain: %v", err)
	}
	before := e.node.drains.Load()
	if err := client.Drain(t.Context()); err != nil || e.node.drains.Load() != before {
		t.Errorf("a node that has drained was drained again (%v)", err)
	}
}

func TestServer_CloseCancelsDrain(t *testing.T) {
	e := serve(t)
	client := e.client(t, e.authority)
	began := make(chan struct{})
	e.node.drain = func(ctx context.Context) error {
		close(began)
		<-ctx.Done()
		return ctx.Err()
	}
	result := make(chan error, 1)
	go func() { result <- client.Drain(t.Context()) }()
	<-began
	e.Close()
	if err := <-result; err == nil {
		t.Error("a canceled drain reported success")
	}
	var unreachable *control.Unreachable
	if _, err := client.Ready(t.Context()); !errors.As(err, &unreachable) || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("a closed endpoint: %v", err)
	}
}

func TestServer_RejectsUntrustedClients(t *testing.T) {
	e := serve(t)
	older := e.tlsConfig(e.operator())
	older.MaxVersion = tls.VersionTLS12
	for name, config := range map[string]*tls.Config{
		"without a certificate": e.tlsConfig(),
		"of another authority":  e.tlsConfig(linktest.NewCA(t).Issue(linktest.Certificate{Node: "b"})),
		"expired":               e.tlsConfig(e.authority.Issue(linktest.Certificate{Node: "b", NotAfter: time.Now().Add(-time.Hour)})),
		"for a client only":     e.tlsConfig(e.authority.Issue(linktest.Certificate{Node: "b", Usage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})),
		"with TLS 1.2":          older,
	} {
		transport := &http.Transport{TLSClientConfig: config}
		if response, err := (&http.Client{Transport: transport}).Get("https://" + e.Address() + "/readyz"); err == nil {
			t.Errorf("a peer %s was answered with status %d", name, response.StatusCode)
		}
		transport.CloseIdleConnections()
	}
	if response, err := http.Get("http://" + e.Address() + "/readyz"); err == nil {
		if response.StatusCode == http.StatusOK {
			t.Error("a peer in plaintext was answered")
		}
		response.Body.Close()
	}
	http.DefaultClient.CloseIdleConnections()
	if e.logged.Len() != 0 {
		t.Errorf("untrusted clients were logged: %v", e.logged.All())
	}
	if _, err := e.client(t, e.authority).Ready(t.Context()); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

func TestClient_ClassifiesErrors(t *testing.T) {
	e, other := serve(t), linktest.NewCA(t)
	ca, cert, key := other.Files(t, "b", "127.0.0.1")
	own, _, _ := e.authority.Files(t, "x")
	dial := func(address string, files control.TLS) error {
		client, err := control.Dial(address, files)
		if err != nil {
			return err
		}
		defer client.Close()
		_, err = client.Ready(t.Context())
		return err
	}
	var refused *control.Refused
	if err := dial(e.Address(), control.TLS{CA: ca, Certificate: cert, Key: key}); !errors.As(err, &refused) || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("a node of another authority: %v", err)
	}
	// The client trusts the node, but not vice versa. The TLS alert may be lost if the connection closes
	// immediately.
	both := t.TempDir() + "/both.pem"
	concatFiles(t, both, ca, own)
	var unreachable *control.Unreachable
	if err := dial(e.Address(), control.TLS{CA: both, Certificate: cert, Key: key}); !errors.As(err, &refused) && !errors.As(err, &unreachable) {
		t.Errorf("a node that does not trust the client: %v", err)
	}
	nodeCA, nodeCert, nodeKey := e.authority.Files(t, "operator")
	files := control.TLS{CA: nodeCA, Certificate: nodeCert, Key: nodeKey}
	_, port, _ := net.SplitHostPort(e.Address())
	if err := dial("localhost:"+port, files); !errors.As(err, &refused) || !strings.Contains(err.Error(), "does not name this address") {
		t.Errorf("a node under another name: %v", err)
	}
	var invalid *failure.SpecInvalid
	for _, address := range []string{"", "a.example", ":7000", "a.example:", "a.example:0", "a.example:x"} {
		if err := dial(address, files); !errors.As(err, &invalid) {
			t.Errorf("the address %q: %v", address, err)
		}
	}
	if err := dial(e.Address(), control.TLS{CA: nodeCA, Certificate: "/no/such.pem", Key: nodeKey}); !errors.As(err, &invalid) || !strings.Contains(err.Error(), "/no/such.pem") {
		t.Errorf("a file that is not there: %v", err)
	}
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	go func() {
		if connection, err := plain.Accept(); err == nil {
			_, _ = connection.Write([]byte("SSH-2.0-OpenSSH\r\n"))
			connection.Close()
		}
	}()
	var notANode *control.NotANode
	if err := dial(plain.Addr().String(), files); !errors.As(err, &notANode) {
		t.Errorf("what is not a node: %v", err)
	}
	if _, err := control.Serve(t.Context(), control.Options{Listen: e.Address(), TLS: files, Node: e.node}); !errors.As(err, &invalid) || !strings.Contains(err.Error(), "in use") {
		t.Errorf("an address that is taken: %v", err)
	}
}

// A slow client or an oversized request is disconnected without affecting other clients.
func TestServer_DisconnectsSlowClients(t *testing.T) {
	e := serve(t)
	for name, request := range map[string]string{
		"half a header":       "GET /readyz HTTP/1.1\r\nHost: x\r\n",
		"nothing":             "",
		"an oversized header": "GET /readyz HTTP/1.1\r\nHost: x\r\nX: " + strings.Repeat("y", 32<<10),
		"a body":              "POST /drain HTTP/1.1\r\nHost: x\r\nContent-Length: 100000000\r\n\r\nxxx",
		"a body in chunks":    "POST /drain HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nxx",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			connection, err := tls.Dial("tcp", e.Address(), e.tlsConfig(e.operator()))
			if err != nil {
				t.Fatal(err)
			}
			defer connection.Close()
			if _, err := connection.Write([]byte(request)); err != nil {
				t.Fatal(err)
			}
			if err := connection.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
				t.Fatal(err)
			}
			response, err := io.ReadAll(bufio.NewReader(connection))
			if wait, ok := err.(net.Error); ok && wait.Timeout() {
				t.Error("the node did not hang up")
			}
			if strings.HasPrefix(string(response), "HTTP/1.1 200") {
				t.Errorf("answered %s", response)
			}
			if _, err := e.client(t, e.authority).Ready(t.Context()); err != nil {
				t.Errorf("meanwhile: %v", err)
			}
		})
	}
	if e.node.drains.Load() != 0 {
		t.Error("the node was drained")
	}
}

func TestServer_RejectsUnknownRoutes(t *testing.T) {
	e := serve(t)
	transport := &http.Transport{TLSClientConfig: e.tlsConfig(e.operator())}
	defer transport.CloseIdleConnections()
	for _, one := range []struct {
		method, path string
		status       []int
	}{
		{"GET", "/", []int{404}}, {"GET", "/debug/pprof/", []int{404}}, {"POST", "/readyz", []int{405}}, {"GET", "/drain", []int{405}}, {"DELETE", "/cluster", []int{405}},
		{"GET", "/../readyz", []int{301, 307, 404}},
	} {
		request, err := http.NewRequestWithContext(t.Context(), one.method, "https://"+e.Address()+one.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if !slices.Contains(one.status, response.StatusCode) {
			t.Errorf("%s %s has the status %d", one.method, one.path, response.StatusCode)
		}
	}
	if e.node.drains.Load() != 0 {
		t.Error("the node was drained")
	}
}

func concatFiles(t *testing.T, into string, paths ...string) {
	t.Helper()
	var text []byte
	for _, path := range paths {
		one, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, one...)
	}
	if err := os.WriteFile(into, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
