package link_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A peer without a cluster certificate is rejected before any Proto.Actor message is read.
func TestLink_RejectsUntrustedClients(t *testing.T) {
	t.Parallel()
	authority := linktest.NewCA(t)
	a, b := pair(t, authority)
	identity, _ := b.find("i", a)
	config := func(certificates ...tls.Certificate) *tls.Config {
		return &tls.Config{
			RootCAs: authority.Pool(), ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &append(certificates, tls.Certificate{})[0], nil
			},
		}
	}
	older := config(authority.Issue(linktest.Certificate{Hosts: []string{attackersHost}}))
	older.MaxVersion = tls.VersionTLS12
	for name, secured := range map[string]credentials.TransportCredentials{
		"in plaintext":         insecure.NewCredentials(),
		"without certificate":  credentials.NewTLS(config()),
		"of another authority": credentials.NewTLS(config(linktest.NewCA(t).Issue(linktest.Certificate{Hosts: []string{attackersHost}}))),
		"expired":              credentials.NewTLS(config(authority.Issue(linktest.Certificate{Hosts: []string{attackersHost}, NotAfter: time.Now().Add(-time.Hour)}))),
		"for a client only": credentials.NewTLS(config(authority.Issue(linktest.Certificate{
			Hosts: []string{attackersHost}, Usage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}))),
		"with TLS 1.2": credentials.NewTLS(older),
	} {
		before := a.send(command{Do: "state"}).Refused[link.ReasonHandshake]
		connection, err := grpc.NewClient("passthrough:///"+a.address, grpc.WithTransportCredentials(secured))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
		stream, err := remote.NewRemotingClient(connection).Receive(ctx)
		if err == nil {
			_ = stream.Send(connectRequest("c", attackersHost+":7000"))
			var message *remote.RemoteMessage
			if message, err = stream.Recv(); err == nil {
				t.Errorf("an untrusted peer %s got %v", name, message)
			}
		}
		cancel()
		connection.Close()
		a.until("a refusal "+name, command{Do: "state"}, func(s response) bool { return s.Refused[link.ReasonHandshake] > before })
		if got := b.send(command{Do: "ask", Identity: identity, Text: name}); got.Text != "a:"+name {
			t.Fatalf("the real peer then got %+v", got)
		}
	}
}

// A client that sends garbage or nothing at all only occupies a connection until the node closes it.
func TestLink_ClosesConnectionsWithoutHandshake(t *testing.T) {
	t.Parallel()
	authority := linktest.NewCA(t)
	a, b := pair(t, authority)
	identity, _ := b.find("i", a)
	for name, noise := range map[string][]byte{
		"a web request": []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), "HTTP/2 in plaintext": []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
		"noise": bytes.Repeat([]byte{0xff, 0x00, 0x16, 0x03}, 1<<14), "half a handshake": {0x16, 0x03, 0x01, 0x02, 0x00}, "silence": nil,
	} {
		connection, err := net.Dial("tcp", a.address)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = connection.Write(noise) // the node may have closed the connection already
		if err := connection.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = connection.Read(make([]byte, 1024))
		}
		if wait, ok := err.(net.Error); ok && wait.Timeout() {
			t.Errorf("%s: the node did not hang up", name)
		}
		connection.Close()
		if got := b.send(command{Do: "ask", Identity: identity, Text: name}); got.Text != "a:"+name {
			t.Fatalf("the real peer then got %+v", got)
		}
	}
}
