package egress_test

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/net/httppool"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

func init() { httppool.AdjustDialer = nettest.Confine }

// The other tests name internal addresses, which must stay unreachable even if the policy fails to block them.
func TestTestDialer_RefusesOtherHosts(t *testing.T) {
	var dialer net.Dialer
	httppool.AdjustDialer(&dialer)
	for _, address := range []string{"192.0.2.1:8080", "[2001:db8::1]:8080", "0.0.0.0:8080", "127.0.0.1:80"} {
		if err := dialer.Control("tcp", address, nil); !errors.Is(err, syscall.ECONNREFUSED) { // this opens no socket
			t.Errorf("%s: %v", address, err)
		}
	}
	_, err := dialer.Resolver.LookupHost(t.Context(), "host.example")
	if lookup, ok := errors.AsType[*net.DNSError](err); !ok || !lookup.IsNotFound {
		t.Errorf("a lookup: %v", err)
	}
}

func TestTestDialer_AppliesToClients(t *testing.T) {
	httppool.AdjustDialer = func(dialer *net.Dialer) {
		dialer.Control = func(string, string, syscall.RawConn) error { return syscall.EPERM }
	}
	defer func() { httppool.AdjustDialer = nettest.Confine }()
	server := serve(t, new(counter).ServeHTTP)
	if _, err := get(t, open(t, egress.Options{Policy: loopback}).Client(""), server.URL); !errors.Is(err, syscall.EPERM) {
		t.Fatal(err)
	}
}
