package mutualtls_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

var both = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}

func files(t *testing.T, authority *linktest.CA, c linktest.Certificate) mutualtls.Files {
	t.Helper()
	ca, cert, key := authority.Write(t, t.TempDir(), c)
	return mutualtls.Files{CA: ca, Certificate: cert, Key: key}
}

func open(t *testing.T, files mutualtls.Files, onError func(error)) *mutualtls.Keeper {
	t.Helper()
	keeper, err := mutualtls.Open(files, onError)
	if err != nil {
		t.Fatal(err)
	}
	return keeper
}

// handshake connects a client to a server, and returns the error of each side.
func handshake(t *testing.T, server, client *tls.Config) (accepted, dialled error) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	var done sync.WaitGroup
	defer done.Wait()
	done.Go(func() {
		connection, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			dialled = err
			return
		}
		defer connection.Close()
		_, dialled = tls.Client(connection, client).Read(make([]byte, 2))
	})
	connection, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	secured := tls.Server(connection, server)
	if accepted = secured.HandshakeContext(t.Context()); accepted == nil {
		_, accepted = secured.Write([]byte("hi"))
	}
	connection.Close()
	done.Wait()
	return accepted, dialled
}

func TestKeeper_ConnectsNodesOfOneCA(t *testing.T) {
	authority := linktest.NewCA(t)
	a := open(t, files(t, authority, linktest.Certificate{Node: "a", Hosts: []string{"127.0.0.1", "a.example"}}), nil)
	b := open(t, files(t, authority, linktest.Certificate{Node: "b", Hosts: []string{"b.example"}}), nil)
	for _, host := range []string{"127.0.0.1", "a.example"} {
		if accepted, dialled := handshake(t, a.Server(), b.Client(host)); accepted != nil || dialled != nil {
			t.Errorf("handshake with host %s: %v, %v", host, accepted, dialled)
		}
	}
	if err := a.Covers("a.example"); err != nil {
		t.Error(err)
	}
	for host, name := range map[string]string{"c.example": "DNS:c.example", "127.0.0.9": "IP:127.0.0.9"} {
		want := `is for the hosts ["a.example" "127.0.0.1"] and not for ` + host + `, which peers dial; make one with subjectAltName=` + name
		if err := a.Covers(host); failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), want) {
			t.Errorf("a host that the certificate does not name: %v", err)
		}
	}
}

func TestServer_RejectsInvalidClientCertificates(t *testing.T) {
	authority := linktest.NewCA(t)
	keeper := open(t, files(t, authority, linktest.Certificate{Node: "a", Hosts: []string{"127.0.0.1"}}), nil)
	with := func(certificate tls.Certificate) *tls.Config {
		return &tls.Config{
			RootCAs: authority.Pool(), ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil },
		}
	}
	older := with(authority.Issue(linktest.Certificate{Node: "b"}))
	older.MaxVersion = tls.VersionTLS12
	for name, client := range map[string]*tls.Config{
		"without a certificate":     with(tls.Certificate{}),
		"of another authority":      with(linktest.NewCA(t).Issue(linktest.Certificate{Node: "b"})),
		"expired":                   with(authority.Issue(linktest.Certificate{Node: "b", NotAfter: time.Now().Add(-time.Hour)})),
		"for a server only":         with(authority.Issue(linktest.Certificate{Node: "b", Usage: both[:1]})),
		"for a client only":         with(authority.Issue(linktest.Certificate{Node: "b", Usage: both[1:]})),
		"with an older TLS":         older,
		"of the authority, but old": with(authority.Issue(linktest.Certificate{Node: "b", NotAfter: time.Now().Add(-time.Second)})),
	} {
		if accepted, _ := handshake(t, keeper.Server(), client); accepted == nil {
			t.Errorf("a peer %s was accepted", name)
		}
	}
}

func TestClient_RejectsInvalidServerCertificates(t *testing.T) {
	authority := linktest.NewCA(t)
	keeper := open(t, files(t, authority, linktest.Certificate{Node: "a", Hosts: []string{"127.0.0.1"}}), nil)
	server := func(authority *linktest.CA, c linktest.Certificate) *tls.Config {
		return &tls.Config{Certificates: []tls.Certificate{authority.Issue(c)}, MinVersion: tls.VersionTLS12}
	}
	older := server(authority, linktest.Certificate{Hosts: []string{"127.0.0.1"}})
	older.MaxVersion = tls.VersionTLS12
	for name, config := range map[string]*tls.Config{
		"of another host":      server(authority, linktest.Certificate{Hosts: []string{"127.0.0.2", "b.example"}}),
		"of another authority": server(linktest.NewCA(t), linktest.Certificate{Hosts: []string{"127.0.0.1"}}),
		"expired":              server(authority, linktest.Certificate{Hosts: []string{"127.0.0.1"}, NotAfter: time.Now().Add(-time.Hour)}),
		"for a server only":    server(authority, linktest.Certificate{Hosts: []string{"127.0.0.1"}, Usage: both[:1]}),
		"with an older TLS":    older,
	} {
		if _, dialled := handshake(t, config, keeper.Client("127.0.0.1")); dialled == nil {
			t.Errorf("a server %s was trusted", name)
		}
	}
}

func TestOpen_NamesInvalidFiles(t *testing.T) {
	authority := linktest.NewCA(t)
	good := files(t, authority, linktest.Certificate{Node: "a", Hosts: []string{"a.example"}})
	other := files(t, linktest.NewCA(t), linktest.Certificate{Node: "b"})
	empty := filepath.Join(t.TempDir(), "empty.pem")
	if err := os.WriteFile(empty, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]struct {
		files mutualtls.Files
		names []string
	}{
		"nothing named":         {mutualtls.Files{}, []string{"authority", "not configured"}},
		"no key named":          {mutualtls.Files{CA: good.CA, Certificate: good.Certificate}, []string{"key", "not configured"}},
		"missing":               {mutualtls.Files{CA: "/no/such.pem", Certificate: good.Certificate, Key: good.Key}, []string{"/no/such.pem", "no such file"}},
		"no PEM":                {mutualtls.Files{CA: empty, Certificate: good.Certificate, Key: good.Key}, []string{empty, "PEM"}},
		"no certificate":        {mutualtls.Files{CA: good.CA, Certificate: empty, Key: good.Key}, []string{empty}},
		"another key":           {mutualtls.Files{CA: good.CA, Certificate: good.Certificate, Key: other.Key}, []string{good.Certificate, other.Key}},
		"another authority":     {mutualtls.Files{CA: other.CA, Certificate: good.Certificate, Key: good.Key}, []string{good.Certificate, other.CA}},
		"expired":               {files(t, authority, linktest.Certificate{NotAfter: time.Now().Add(-time.Hour)}), []string{"expired at"}},
		"for a server only":     {files(t, authority, linktest.Certificate{Usage: both[:1]}), []string{"clientAuth"}},
		"the key is the CA":     {mutualtls.Files{CA: good.CA, Certificate: good.Certificate, Key: good.CA}, []string{good.CA}},
		"a directory as the CA": {mutualtls.Files{CA: filepath.Dir(good.CA), Certificate: good.Certificate, Key: good.Key}, []string{filepath.Dir(good.CA), "directory"}},
	} {
		_, err := mutualtls.Open(want.files, nil)
		var invalid *failure.SpecInvalid
		if !errors.As(err, &invalid) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for _, text := range want.names {
			if !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %q does not say %q", name, err, text)
			}
		}
		if strings.Contains(err.Error(), "BEGIN") {
			t.Errorf("%s: the error contains file content: %v", name, err)
		}
	}
}

func TestKeeper_ReloadsRenewedCertificate(t *testing.T) {
	authority, directory := linktest.NewCA(t), t.TempDir()
	ca, cert, key := authority.Write(t, directory, linktest.Certificate{Node: "a", Hosts: []string{"a.example"}})
	var reported []error
	keeper := open(t, mutualtls.Files{CA: ca, Certificate: cert, Key: key}, func(err error) { reported = append(reported, err) })
	later := func(path string) {
		t.Helper()
		when := time.Now().Add(time.Hour)
		if err := os.Chtimes(path, when, when); err != nil {
			t.Fatal(err)
		}
	}

	// With a half-written file, the keeper uses the previous certificate and reports one error.
	if err := os.WriteFile(cert, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := keeper.Covers("a.example"); err != nil {
			t.Fatalf("a broken file took away the certificate: %v", err)
		}
	}
	if len(reported) != 1 || !strings.Contains(reported[0].Error(), cert) {
		t.Errorf("reported errors = %v, want one", reported)
	}

	authority.Write(t, directory, linktest.Certificate{Node: "a", Hosts: []string{"renewed.example"}})
	later(cert)
	if err := keeper.Covers("renewed.example"); err != nil {
		t.Errorf("a renewed certificate is not used: %v", err)
	}
	peer := open(t, files(t, authority, linktest.Certificate{Node: "b", Hosts: []string{"b.example"}}), nil)
	if accepted, dialled := handshake(t, keeper.Server(), peer.Client("renewed.example")); accepted != nil || dialled != nil {
		t.Errorf("after the renewal: %v, %v", accepted, dialled)
	}
}
