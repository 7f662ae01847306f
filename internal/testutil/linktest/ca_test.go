//testenv:gate This package costs more to link than to run.

package linktest_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

func TestCA_NodesTrustEachOther(t *testing.T) {
	authority := linktest.NewCA(t)
	server, client := authority.Issue(linktest.Certificate{Node: "a", Hosts: []string{"127.0.0.1"}}), fromFiles(t, authority)
	if err := handshake(t, authority, server, client); err != nil {
		t.Errorf("nodes of one authority refuse each other: %v", err)
	}
}

func TestCA_RejectsNodeOfAnotherCA(t *testing.T) {
	authority, other := linktest.NewCA(t), linktest.NewCA(t)
	server := authority.Issue(linktest.Certificate{Node: "a", Hosts: []string{"127.0.0.1"}})
	if err := handshake(t, authority, server, fromFiles(t, other)); err == nil {
		t.Error("a node of another authority was accepted")
	}
}

func fromFiles(t *testing.T, authority *linktest.CA) tls.Certificate {
	t.Helper()
	ca, cert, key := authority.Files(t, "b", "b.example")
	loaded, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(ca)
	if err != nil || !x509.NewCertPool().AppendCertsFromPEM(text) {
		t.Fatalf("the authority cannot be read: %v", err)
	}
	return loaded
}

// handshake returns the server's result of a TLS handshake over a real connection.
func handshake(t *testing.T, authority *linktest.CA, server, client tls.Certificate) error {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		connection, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			return
		}
		defer connection.Close()
		secured := tls.Client(connection, &tls.Config{
			RootCAs: authority.Pool(), ServerName: "127.0.0.1", Certificates: []tls.Certificate{client}, MinVersion: tls.VersionTLS13,
		})
		_, _ = secured.Read(make([]byte, 1)) // wait for the server's verdict
	}()
	connection, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	return tls.Server(connection, &tls.Config{
		ClientCAs: authority.Pool(), ClientAuth: tls.RequireAndVerifyClientCert, Certificates: []tls.Certificate{server},
		MinVersion: tls.VersionTLS13,
	}).HandshakeContext(t.Context())
}
