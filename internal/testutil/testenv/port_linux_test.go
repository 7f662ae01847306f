package testenv

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestReserve_PortIsNotAssignedAgain(t *testing.T) {
	reserved := map[string]bool{}
	for range 300 {
		address := LoopbackAddress(t)
		reserved[address] = true
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		_ = listener.Close()
		if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dial after close: %v", err)
		}
	}
	for range 500 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		_ = listener.Close()
		if reserved[listener.Addr().String()] {
			t.Fatalf("%s was assigned again", listener.Addr())
		}
	}
}
