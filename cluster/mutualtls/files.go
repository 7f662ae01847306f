package mutualtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
)

// Files names a node's PEM files. All are required.
type Files struct {
	// CA holds the cluster's CA certificate, or several during a rotation.
	CA string
	// Certificate holds the node's certificate and any intermediates.
	Certificate string
	// Key is the certificate's private key.
	Key string
}

func (f Files) paths() [3]string { return [3]string{f.CA, f.Certificate, f.Key} }

// identity is the parsed content of the files.
type identity struct {
	roots *x509.CertPool
	own   tls.Certificate
}

// read loads and validates the files.
func (f Files) read(now time.Time) (*identity, error) {
	read := &identity{roots: x509.NewCertPool()}
	var texts [3][]byte
	for i, what := range []string{"authority", "certificate", "key"} {
		path := f.paths()[i]
		if path == "" {
			return nil, unusable("the "+what+" file of the node is not configured; nodes require mutual TLS", nil)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, unusable(fmt.Sprintf("the %s file %s cannot be read: %v", what, path, withoutPath(err)), err)
		}
		texts[i] = text
	}
	if !read.roots.AppendCertsFromPEM(texts[0]) {
		return nil, unusable(fmt.Sprintf("the authority file %s holds no certificate in PEM", f.CA), nil)
	}
	own, err := tls.X509KeyPair(texts[1], texts[2])
	if err != nil {
		return nil, unusable(fmt.Sprintf("the certificate %s and the key %s do not match: %v", f.Certificate, f.Key, err), err)
	}
	read.own = own
	return read, f.validate(read, now)
}

// validate applies the checks that peers will apply, so that a mistake is reported at startup.
func (f Files) validate(read *identity, now time.Time) error {
	leaf := read.own.Leaf
	intermediates := x509.NewCertPool()
	for _, raw := range read.own.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(raw); err == nil {
			intermediates.AddCert(intermediate)
		}
	}
	switch {
	case now.After(leaf.NotAfter):
		return unusable(fmt.Sprintf("the certificate %s expired at %s", f.Certificate, leaf.NotAfter.UTC().Format(time.RFC3339)), nil)
	case now.Before(leaf.NotBefore):
		return unusable(fmt.Sprintf("the certificate %s is not valid before %s", f.Certificate, leaf.NotBefore.UTC().Format(time.RFC3339)), nil)
	case !isForNodes(leaf):
		return unusable(fmt.Sprintf("the certificate %s needs the extended key usages serverAuth and clientAuth", f.Certificate), nil)
	}
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:         read.roots,
		Intermediates: intermediates,
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return unusable(fmt.Sprintf("the certificate %s is not signed by the authority in %s: %v", f.Certificate, f.CA, err), err)
	}
	return nil
}

// isForNodes reports whether a certificate allows both server and client authentication.
func isForNodes(leaf *x509.Certificate) bool {
	return slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) && slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
}

// withoutPath strips the path from a file error, because the caller's message already has it.
func withoutPath(err error) error {
	if found, ok := errors.AsType[*fs.PathError](err); ok {
		return found.Err
	}
	return err
}

func unusable(message string, cause error) error {
	return failure.New(failure.KindSpecInvalid, message, cause)
}
