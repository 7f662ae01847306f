package nettest

import (
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/certgen"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// ClientCertificate returns a self-signed certificate for a common name, and its key, as PEM.
func ClientCertificate(t testing.TB, name string) (certificate, key string) {
	t.Helper()
	pair, err := certgen.New(certgen.Request{Name: name}, nil)
	testfail.On(t, err)
	return string(pair.CertPEM), string(pair.KeyPEM)
}

// ClientName returns the common name of a request's client certificate, or "".
func ClientName(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return ""
	}
	return r.TLS.PeerCertificates[0].Subject.CommonName
}
