package mcptest

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/certgen"
)

// TLS enables HTTPS and HTTP/2. The certificate covers localhost and the machine's addresses
// at first use. Clients must trust [RootCAs].
func TLS() Option { return func(s *settings) { s.tls = true } }

// RootCAs returns the certificate authority of all [TLS] servers in this process.
func RootCAs() *x509.CertPool { return rootPool() }

// RootCAsPEM returns [RootCAs] in PEM form, for use with SSL_CERT_FILE.
func RootCAsPEM() []byte { return slices.Clone(selfSigned().CertPEM) }

var rootPool = sync.OnceValue(func() *x509.CertPool { return selfSigned().Pool() })

// selfSigned returns the certificate that all servers in this process share.
var selfSigned = sync.OnceValue(func() certgen.Pair {
	hosts := []string{"localhost", "127.0.0.1"}
	found, _ := net.InterfaceAddrs()
	for _, address := range found {
		if network, ok := address.(*net.IPNet); ok {
			hosts = append(hosts, network.IP.String())
		}
	}
	pair, err := certgen.New(certgen.Request{
		Name:  "mcptest",
		Hosts: hosts,
		Usage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		CA:    true,
	}, nil)
	if err != nil {
		panic(err) // the request is valid, so the system has no randomness
	}
	return pair
})

// secure returns the configuration of a server with [TLS].
func secure() *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{selfSigned().TLS},
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"h2", "http/1.1"},
	}
}
