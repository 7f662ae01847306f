package linktest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/certgen"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// CA is a certificate authority for one test. It is safe for concurrent use, and its
// certificates are also valid inside testing/synctest.
type CA struct {
	tb   testing.TB
	pair *certgen.Pair
}

// Certificate describes a certificate to issue. The zero value is a node certificate without hosts.
type Certificate struct {
	// Node is the common name.
	Node string
	// Hosts are the names and IP addresses that peers dial.
	Hosts []string
	// Usage is the extended key usage. Nil means server and client authentication, as a node needs.
	Usage []x509.ExtKeyUsage
	// NotAfter is the expiry time. The zero time means a day from now.
	NotAfter time.Time
}

// NewCA creates a certificate authority that is unrelated to any other.
func NewCA(tb testing.TB) *CA {
	tb.Helper()
	pair, err := certgen.New(certgen.Request{Name: "nodes of a test", CA: true}, nil)
	testfail.On(tb, err)
	return &CA{tb: tb, pair: &pair}
}

// Pool returns a pool that trusts only this authority.
func (a *CA) Pool() *x509.CertPool { return a.pair.Pool() }

// Issue creates a certificate in memory.
func (a *CA) Issue(c Certificate) tls.Certificate {
	a.tb.Helper()
	return a.issue(c).TLS
}

// Files writes the CA certificate, a node certificate for hosts and its key to a temporary
// directory, and returns their paths.
func (a *CA) Files(tb testing.TB, node string, hosts ...string) (ca, cert, key string) {
	tb.Helper()
	return a.Write(tb, tb.TempDir(), Certificate{Node: node, Hosts: hosts})
}

// Write is like [CA.Files], but writes to directory and replaces existing files.
func (a *CA) Write(tb testing.TB, directory string, c Certificate) (ca, cert, key string) {
	tb.Helper()
	node := a.issue(c)
	ca = filepath.Join(directory, "ca.pem")
	cert = filepath.Join(directory, "node.pem")
	key = filepath.Join(directory, "node.key")
	err := errors.Join(os.WriteFile(ca, a.pair.CertPEM, 0o600), os.WriteFile(cert, node.CertPEM, 0o600), os.WriteFile(key, node.KeyPEM, 0o600))
	testfail.On(tb, err)
	return ca, cert, key
}

func (a *CA) issue(c Certificate) certgen.Pair {
	a.tb.Helper()
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(24 * time.Hour)
	}
	if c.Usage == nil {
		c.Usage = certgen.PeerUsage
	}
	pair, err := certgen.New(certgen.Request{
		Name:     c.Node,
		Hosts:    c.Hosts,
		Usage:    c.Usage,
		NotAfter: c.NotAfter,
	}, &a.pair.TLS)
	testfail.On(a.tb, err)
	return pair
}
