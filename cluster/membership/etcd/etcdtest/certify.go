package etcdtest

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/certgen"
)

// certify creates one self-signed certificate for both client and server. It returns the
// client's configuration and the server's flags.
func certify(tb testing.TB) (client *tls.Config, server []string) {
	tb.Helper()
	pair, err := certgen.New(certgen.Request{Name: "etcdtest", Hosts: []string{"127.0.0.1"}, Usage: certgen.PeerUsage, CA: true}, nil)
	directory := tb.TempDir()
	cert, key := filepath.Join(directory, "certificate.pem"), filepath.Join(directory, "key.pem")
	if err := errors.Join(err, os.WriteFile(cert, pair.CertPEM, 0o600), os.WriteFile(key, pair.KeyPEM, 0o600)); err != nil {
		tb.Fatal(err)
	}
	return &tls.Config{RootCAs: pair.Pool(), Certificates: []tls.Certificate{pair.TLS}, MinVersion: tls.VersionTLS12},
		[]string{"--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + cert, "--client-cert-auth"}
}
