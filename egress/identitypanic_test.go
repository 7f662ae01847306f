package egress_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

func TestIdentity_PanicFailsTheHandshake(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	out := open(t, egress.Options{Policy: loopback, RootCAs: authorityOf(server)})
	identity := out.NewIdentity(func(context.Context) (*tls.Certificate, error) { panic("planted") })
	if _, err := identity.Client(out.Client("acme")).Get(server.URL); !errors.Is(err, panics.ErrDidNotReturn) {
		t.Errorf("got %v", err)
	}
}
