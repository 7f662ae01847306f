package deployment

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/psych-systems/psych-go/config"
)

// loadRoots adds the certificates in egress.ca_file to the system's.
func (d *Deployment) loadRoots() error {
	if d.Config.CAFile == "" {
		return nil
	}
	bundle, err := os.ReadFile(d.Config.CAFile)
	if err != nil {
		return d.Errorf("cannot read egress.ca_file: %v", err)
	}
	if d.roots, err = x509.SystemCertPool(); err != nil {
		d.roots = x509.NewCertPool()
	}
	if !d.roots.AppendCertsFromPEM(bundle) {
		return d.Errorf("egress.ca_file %s contains no PEM certificate", d.Config.CAFile)
	}
	return nil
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
