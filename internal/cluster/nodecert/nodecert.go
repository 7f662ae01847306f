// Package nodecert creates a cluster's certificate authority and its nodes' certificates.
package nodecert

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/certgen"
	"github.com/psych-systems/psych-go/internal/base/privatefile"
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
		// A node cannot advertise an IPv6 address. Beside another host, one is still useful for the control endpoint.
		if !slices.ContainsFunc(node.Hosts, func(host string) bool { return !isIPv6(host) }) {
			return nil, fmt.Errorf("node %s has only an IPv6 address, which other nodes cannot dial; "+
				"give a host name that resolves to it, as in %[1]s=%[1]s.example.com", name)
		}
		for _, host := range node.Hosts {
			if net.ParseIP(host) == nil && !hostName.MatchString(host) {
				return nil, fmt.Errorf("invalid host %q for node %s: write a host name or an IP address, without a port", host, name)
			}
		}
		seen[lower] = true
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// isIPv6 reports whether host is an IPv6 address, with or without brackets.
func isIPv6(host string) bool {
	address, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && address.Is6()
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
		request := certgen.Request{Name: "psych nodes", CA: true, NotAfter: time.Now().AddDate(0, 0, MaxDays)}
		if err := d.create(caName, request, nil); err != nil {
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
		request := certgen.Request{
			Name:     node.Name,
			Hosts:    node.Hosts,
			Usage:    certgen.PeerUsage,
			NotAfter: time.Now().AddDate(0, 0, days),
		}
		if err := d.create(node.Name, request, &ca); err != nil {
			return err
		}
	}
	return nil
}

// create writes a new key and its certificate, which is self-signed if issuer is nil.
func (d Directory) create(name string, request certgen.Request, issuer *tls.Certificate) error {
	request.NotBefore = time.Now().Add(-time.Hour) // for clock skew
	pair, err := certgen.New(request, issuer)
	if err != nil {
		return err
	}
	certificatePath, keyPath := d.paths(name)
	if err := replaceFile(keyPath, pair.KeyPEM, privateMode); err != nil {
		return err
	}
	return replaceFile(certificatePath, pair.CertPEM, 0o644)
}

const privateMode os.FileMode = 0o600

// replaceFile replaces a file atomically, because a running node may be reading it.
func replaceFile(path string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".pem-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }()
	if mode == privateMode {
		err = privatefile.Restrict(file.Name())
	}
	if err == nil {
		_, err = file.Write(data)
	}
	if err := errors.Join(err, file.Chmod(mode), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
