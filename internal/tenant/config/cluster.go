package config

import (
	"net"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Cluster makes the server a cluster node. All nodes can share one file: per-node values come
// from the host name or from flags.
type Cluster struct {
	// Node is the node's name. The default is the host name.
	Node string `yaml:"node"`
	// Listen is the address for connections from other nodes.
	Listen string `yaml:"listen"`
	// Advertise is the address that other nodes connect to. The default is Listen, with the node's
	// name if Listen has no host.
	Advertise string `yaml:"advertise"`
	// Control is the address of the optional control endpoint.
	Control string `yaml:"control"`
	// Lease is how long a node may miss renewals before it is considered dead, from 3s to 1h. The default is 9s.
	Lease time.Duration `yaml:"lease"`
	// Etcd, if set, stores the leases instead of PostgreSQL.
	Etcd *Etcd `yaml:"etcd"`
	// TLS is the node's certificate.
	TLS ClusterTLS `yaml:"tls"`
}

// Etcd configures the etcd cluster that stores node leases.
type Etcd struct {
	// Endpoints lists at least one etcd URL.
	Endpoints []string `yaml:"endpoints"`
	// Prefix is the key prefix, which ends with "/". The default is /psych/cluster/. Clusters with
	// different prefixes are independent.
	Prefix string `yaml:"prefix"`
}

// ClusterTLS names a node's PEM files.
type ClusterTLS struct {
	// CA is the certificate authority that signs node certificates.
	CA string `yaml:"ca"`
	// Certificate and Key are the paths of the node's own PEM files.
	Certificate string `yaml:"certificate"`
	Key         string `yaml:"key"`
}

const (
	defaultLease = 9 * time.Second
	minLease     = 3 * time.Second
	maxLease     = time.Hour
)

// validateSharing checks that the nodes of a cluster share their stores and their identity key.
func (c Config) validateSharing(found *strictyaml.Problems) {
	if c.Store.Kind != Postgres {
		found.Add("$.cluster", "a cluster requires a shared PostgreSQL database; write store: postgres://USER@HOST/DATABASE")
	}
	if c.TokenStore.Kind == Memory || c.TokenStore.Kind == SQLite {
		found.Add("$.cluster", "a cluster requires a shared token store; remove token_store")
	}
	if (c.Secrets.File != "" || c.Secrets.Environment) && c.Secrets.IdentityKey == "" {
		found.Add("$.cluster", "a cluster requires secrets.identity_key, so that all nodes derive the same credential identities")
	}
}

func (c Cluster) validate(found *strictyaml.Problems) {
	if c.Listen == "" {
		found.Add("$.cluster", "cluster.listen is missing; write host:port, such as :7701")
	}
	for field, address := range map[string]string{"listen": c.Listen, "advertise": c.Advertise, "control": c.Control} {
		if address != "" && !isAddress(address) {
			found.Add("$.cluster."+field, "cluster.%s must be host:port", field)
		}
	}
	if c.Advertise != "" && isUnspecified(c.Advertise) {
		found.Add("$.cluster.advertise", "cluster.advertise must name a host that other nodes can reach")
	}
	if c.Lease != 0 && (c.Lease < minLease || c.Lease > maxLease) {
		found.Add("$.cluster.lease", "cluster.lease must be from 3s to 1h")
	}
	if c.Etcd != nil && len(c.Etcd.Endpoints) == 0 {
		found.Add("$.cluster.etcd", "cluster.etcd has no endpoints; write endpoints: [https://HOST:2379]")
	}
	if c.TLS.CA == "" || c.TLS.Certificate == "" || c.TLS.Key == "" {
		found.Add("$.cluster", "a cluster requires mutual TLS; write tls: {ca: ca.pem, certificate: node.pem, key: node-key.pem}")
	}
}

func isAddress(address string) bool {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(port, 10, 16)
	return err == nil
}

// isUnspecified reports whether an address has no host, or a wildcard host such as 0.0.0.0.
func isUnspecified(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return host == "" || (ip != nil && ip.IsUnspecified())
}

// Advertised returns the address that other nodes connect to: the listen address, with the node's name as its
// host if the host is unspecified.
func Advertised(listen, node string) string {
	if !isUnspecified(listen) {
		return listen
	}
	_, port, _ := net.SplitHostPort(listen)
	return net.JoinHostPort(node, port)
}
