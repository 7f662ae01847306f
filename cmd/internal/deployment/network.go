package deployment

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"time"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// loadRoots adds the certificates in egress.ca_file to the system's.
func (d *Deployment) loadRoots() error {
	if d.Config.Egress.CAFile == "" {
		return nil
	}
	bundle, err := os.ReadFile(d.Config.Egress.CAFile)
	if err != nil {
		return d.Errorf("cannot read egress.ca_file: %v", err)
	}
	if d.roots, err = x509.SystemCertPool(); err != nil {
		d.roots = x509.NewCertPool()
	}
	if !d.roots.AppendCertsFromPEM(bundle) {
		return d.Errorf("egress.ca_file %s contains no PEM certificate", d.Config.Egress.CAFile)
	}
	return nil
}

// Timeouts of direct connections to the identity provider and the trace collector.
const (
	serviceHandshakeTimeout = 10 * time.Second
	serviceIdleTimeout      = 30 * time.Second
)

// serviceTransport returns the transport for the identity provider or the trace collector, or nil if the default one
// will do. The operator chooses these services, and they often have private addresses, so the egress policy for tenants'
// servers does not apply to them.
func (d *Deployment) serviceTransport(useProxy bool) (http.RoundTripper, error) {
	if useProxy {
		return d.proxyTransport()
	}
	if d.roots == nil {
		return nil, nil //nolint:nilnil // nil selects the default
	}
	return &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: d.roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout: serviceHandshakeTimeout,
		IdleConnTimeout:     serviceIdleTimeout,
		ForceAttemptHTTP2:   true,
	}, nil
}

// proxyTransport returns a transport that follows the proxy settings and may reach any address. It needs no closing,
// because its idle connections expire.
func (d *Deployment) proxyTransport() (http.RoundTripper, error) {
	everywhere := []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	clients, err := egress.New(egress.Options{
		FromFile: true,
		Policy:   egress.Policy{AllowCIDRs: everywhere, AllowHTTP: true},
		Proxy:    d.Config.Egress.ProxySettings(),
		RootCAs:  d.roots,
	})
	if err != nil {
		return nil, err
	}
	return clients.Client("").Transport, nil
}

// modelCertificate returns the function that reads an endpoint's client certificate.
func (d *Deployment) modelCertificate(c config.Model) func(context.Context) (*tls.Certificate, error) {
	return func(context.Context) (*tls.Certificate, error) {
		chain, chainErr := d.processSecret(c.ClientCertificate)
		key, keyErr := d.processSecret(cmp.Or(c.ClientKey, c.ClientCertificate))
		if err := cmp.Or(chainErr, keyErr); err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair([]byte(chain.Reveal()), []byte(key.Reveal()))
		if err != nil { // its text may quote the secret
			return nil, fmt.Errorf("secret %q must be PEM, with the matching unencrypted key in the same secret or in client_key", c.ClientCertificate)
		}
		return &pair, nil
	}
}
