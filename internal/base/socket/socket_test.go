package socket_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/psych-systems/psych-go/internal/base/socket"
)

// connect returns the two ends of a connection over loopback, as package net made them.
func connect() (client, server net.Conn, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer listener.Close()
	client, err = net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return nil, nil, err
	}
	server, err = listener.Accept()
	return client, server, err
}

func mustConnect(t *testing.T) (client, server *net.TCPConn) {
	t.Helper()
	dialed, accepted, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		dialed.Close()
		accepted.Close()
	})
	return dialed.(*net.TCPConn), accepted.(*net.TCPConn)
}

func TestWrap_IsAConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		client, server, err := connect()
		stop := func() {
			client.Close()
			server.Close()
		}
		return socket.Wrap(client), socket.Wrap(server), stop, err
	})
}

func TestWrap_FailsAsPackageNetDoes(t *testing.T) {
	for name, breakIt := range map[string]func(own, peer *net.TCPConn){
		"closed":  func(own, _ *net.TCPConn) { own.Close() },
		"timeout": func(own, _ *net.TCPConn) { own.SetDeadline(time.Unix(1, 0)) },
		"reset": func(_, peer *net.TCPConn) {
			peer.SetLinger(0)
			peer.Close()
		},
		"shut down": func(own, peer *net.TCPConn) {
			own.CloseWrite()
			peer.CloseWrite()
		},
	} {
		describe := func(wrap func(net.Conn) net.Conn) string {
			own, peer := mustConnect(t)
			addresses := strings.NewReplacer(own.LocalAddr().String(), "OWN", own.RemoteAddr().String(), "PEER")
			conn := wrap(own)
			breakIt(own, peer)
			read, readErr := conn.Read(make([]byte, 1))
			written, writeErr := conn.Write([]byte("x"))
			if read != 0 || written != 0 || readErr == nil || writeErr == nil {
				t.Fatalf("%s: read %d, %v; wrote %d, %v", name, read, readErr, written, writeErr)
			}
			return addresses.Replace(errors.Join(readErr, writeErr).Error())
		}
		got := describe(socket.Wrap)
		want := describe(func(conn net.Conn) net.Conn { return conn })
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// The kernel accepts only part of a write if its buffer is nearly full. The rest must precede any other goroutine's write.
func TestWrap_DoesNotInterleavePartialWrites(t *testing.T) {
	const writers, writes, size = 4, 8, 60_000
	client, server := mustConnect(t)
	client.SetWriteBuffer(16 << 10)
	conn := socket.Wrap(client)
	var writing sync.WaitGroup
	defer writing.Wait()
	defer server.Close()
	for writer := range byte(writers) {
		writing.Go(func() {
			for range writes {
				if n, err := conn.Write(bytes.Repeat([]byte{writer}, size)); n != size || err != nil {
					t.Errorf("wrote %d bytes: %v", n, err)
					server.Close()
				}
			}
		})
	}
	received := make([]byte, size)
	for range writers * writes {
		if _, err := io.ReadFull(socket.Wrap(server), received); err != nil {
			t.Fatal(err)
		}
		if bytes.Count(received, received[:1]) != size {
			t.Fatal("two writes were interleaved")
		}
	}
}
