package egress_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

func TestCallClient_SharesOneHTTP2Connection(t *testing.T) {
	var arrived sync.WaitGroup
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived.Done()
		arrived.Wait()
	}))
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	server.StartTLS()
	t.Cleanup(server.Close)
	relay := nettest.NewDelayRelay(t, server.URL, 0)
	client := open(t, egress.Options{Policy: loopback, RootCAs: authorityOf(server)}).CallClient("acme")
	for _, callers := range []int{1, 32} {
		arrived.Add(callers)
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				if _, err := read(client.Post(relay.URL, "text/plain", strings.NewReader("call"))); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	}
	if got := relay.Connections(); got != 1 {
		t.Errorf("the calls used %d connections, want 1", got)
	}
}

func TestClient_ResumesOnlyItsOwnTLSSessions(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close")
			fmt.Fprint(w, r.TLS.DidResume, len(r.TLS.PeerCertificates))
		}))
		server.TLS = &tls.Config{ClientAuth: tls.RequestClientCert, MaxVersion: version}
		server.StartTLS()
		t.Cleanup(server.Close)
		out := open(t, egress.Options{Policy: loopback, RootCAs: authorityOf(server)})
		first := out.Client("acme")
		certified := out.NewIdentity(func(context.Context) (*tls.Certificate, error) { return &server.TLS.Certificates[0], nil }).Client(first)
		for i, step := range []struct {
			client *http.Client
			want   string
		}{
			{first, "false 0"}, {first, "true 0"}, {out.Client("acme"), "false 0"}, {out.Client("other"), "false 0"},
			{certified, "false 1"}, {certified, "false 1"}, {first, "true 0"},
		} {
			if got, err := read(step.client.Get(server.URL)); err != nil || got != step.want {
				t.Errorf("%s, step %d: resumed and certificates = %q, %v; want %q", tls.VersionName(version), i, got, err, step.want)
			}
		}
	}
}
