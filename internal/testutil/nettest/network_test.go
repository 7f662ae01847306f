package nettest_test

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	xnettest "golang.org/x/net/nettest"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// connect returns both ends of a connection, after closing the listener.
func connect(t *testing.T, network *nettest.Network) (client, server net.Conn) {
	t.Helper()
	listener, err := network.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	accepted := make(chan net.Conn, 1)
	go func() {
		server, _ := listener.Accept()
		accepted <- server
	}()
	if client, err = network.Dial(t.Context(), "tcp", listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	return client, <-accepted
}

func TestConn_ConformsToNetConn(t *testing.T) {
	xnettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		client, server := connect(t, new(nettest.Network))
		return client, server, func() { _, _ = client.Close(), server.Close() }, nil
	})
}

func TestNetwork_FailsLikeTCP(t *testing.T) {
	network := new(nettest.Network)
	client, server := connect(t, network)
	_, _ = io.WriteString(server, "half")
	server.(*nettest.Conn).ResetOnClose()
	_ = server.Close()
	if got, err := io.ReadAll(client); string(got) != "half" || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("ReadAll = %q, %v; want the data, then ECONNRESET", got, err)
	}
	if _, err := client.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("Write = %v, want EPIPE", err)
	}
	if _, err := network.Dial(t.Context(), "tcp", client.RemoteAddr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("Dial = %v, want ECONNREFUSED", err)
	}
}
