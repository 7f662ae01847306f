// Package nodecert creates a cluster's certificate authority and its nodes' certificates.
package nodecert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const (
	caName = "ca"
	// MaxDays is the lifetime of a new CA, and so the longest useful lifetime of a certificate.
	MaxDays = 3650
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}(\.[A-Za-z0-9][A-Za-z0-9_-]{0,62})*$`)

// Node is the subject of one certificate.
type Node struct {
	Name string
	// Hosts are the names and IP addresses that peers dial.
	Hosts []string
}

// ParseNodes parses arguments of the form NAME or NAME=HOST[,HOST...].
func ParseNodes(args []string) ([]Node, error) {
	var nodes []Node
	seen := map[string]bool{}
	for _, arg := range args {
		name, hosts, explicit := strings.Cut(arg, "=")
		lower := strings.ToLower(name)
		switch {
		case !hostName.MatchString(name):
			return nil, fmt.Errorf("invalid node %q: write NAME or NAME=HOST, such as n1=n1.example.com", arg)
		case seen[lower]:
			return nil, fmt.Errorf("node %q is listed twice", name)
		case lower == caName || strings.HasSuffix(lower, "-key"):
			return nil, fmt.Errorf("node name %q would collide with another file; choose another name", name)
		case !explicit:
			hosts = name
		}
		node := Node{name, strings.Split(hosts, ",")}
		for _, host := range node.Hosts {
			if net.ParseIP(host) == nil && !hostName.MatchString(host) {
				return nil, fmt.Errorf("invalid host %q for node %s: write a host name or an IP address, without a port", host, name)
			}
		}
		seen[lower], nodes = true, append(nodes, node)
	}
	return nodes, nil
}

// Directory holds NAME.pem and NAME-key.pem for the CA and for each node.
type Directory string

func (d Directory) paths(name string) (certificate, key string) {
	return filepath.Join(string(d), name+".pem"), filepath.Join(string(d), name+"-key.pem")
}

func (d Directory) has(name string) bool {
	certificate, key := d.paths(name)
	_, certificateErr := os.Lstat(certificate)
	_, keyErr := os.Lstat(key)
	return certificateErr == nil || keyErr == nil
}

// Issue writes a certificate for each node. It uses the directory's CA, or creates one.
// Unless renew is set, it writes nothing if a node already has a certificate.
func (d Directory) Issue(nodes []Node, days int, renew bool) error {
	for _, node := range nodes {
		if d.has(node.Name) && !renew {
			return fmt.Errorf("node %s already has a certificate in %s; pass --renew to replace it", node.Name, d)
		}
	}
	// Running nodes would reject a renewal from a new CA.
	if !d.has(caName) && !renew {
		template := &x509.Certificate{
			Subject: pkix.Name{CommonName: "psych nodes"}, NotAfter: time.Now().AddDate(0, 0, MaxDays),
			IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
		}
		if err := d.create(caName, template, nil); err != nil {
			return err
		}
	}
	ca, err := tls.LoadX509KeyPair(d.paths(caName))
	if err != nil {
		return fmt.Errorf("cannot load the certificate authority in %s: %w", d, err)
	}
	if !ca.Leaf.IsCA || time.Now().After(ca.Leaf.NotAfter) {
		return fmt.Errorf("ca.pem in %s has expired or is not a certificate authority; use a new directory", d)
	}
	for _, node := range nodes {
		if err := d.create(node.Name, node.template(days), &ca); err != nil {
			return err
		}
	}
	return nil
}

func (n Node) template(days int) *x509.Certificate {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: n.Name}, NotAfter: time.Now().AddDate(0, 0, days), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range n.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}

// create writes a new key and its certificate, which is self-signed if issuer is nil.
func (d Directory) create(name string, template *x509.Certificate, issuer *tls.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = time.Now().Add(-time.Hour) // for clock skew
	certificate, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return err
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	certificatePath, keyPath := d.paths(name)
	if err := writePEM(keyPath, "PRIVATE KEY", encoded, 0o600); err != nil {
		return err
	}
	return writePEM(certificatePath, "CERTIFICATE", certificate, 0o644)
}

// writePEM replaces a file atomically, because a running node may be reading it.
func writePEM(path, kind string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".pem-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }()
	if err := errors.Join(pem.Encode(file, &pem.Block{Type: kind, Bytes: data}), file.Chmod(mode), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
