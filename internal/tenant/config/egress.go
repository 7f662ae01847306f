package config

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Egress restricts outbound connections. The zero value permits public hosts over HTTPS.
type Egress struct {
	// AllowCIDRs lists private networks or addresses to allow.
	AllowCIDRs []string `yaml:"allow_cidrs"`
	// AllowHTTP allows plain http.
	AllowHTTP bool `yaml:"allow_http"`
	// AllowHosts lists the only allowed hosts: names, addresses or *.DOMAIN. If omitted, every host is allowed.
	AllowHosts []string `yaml:"allow_hosts"`
	// DenyHosts lists blocked hosts and overrides all other settings.
	DenyHosts []string `yaml:"deny_hosts"`
	// Proxy is the http or https URL of a CONNECT proxy for MCP, OAuth and model traffic.
	Proxy string `yaml:"proxy"`
	// NoProxy lists the domains, addresses and networks that bypass the proxy. An entry may
	// be a comma-separated list.
	NoProxy []string `yaml:"no_proxy"`
	// ProxyResolvesNames sends host names to the proxy, which must then block private
	// networks itself.
	ProxyResolvesNames bool `yaml:"proxy_resolves_names"`
	// CAFile is a PEM bundle of certificate authorities to trust in addition to the system's.
	CAFile string `yaml:"ca_file"`
}

// Policy returns the rules that valid settings describe.
func (e Egress) Policy() egress.Policy {
	policy := egress.Policy{AllowHTTP: e.AllowHTTP, AllowHosts: e.AllowHosts, DenyHosts: e.DenyHosts}
	for _, written := range e.AllowCIDRs {
		network, _ := parseNetwork(written) // Parse has reported any error
		policy.AllowCIDRs = append(policy.AllowCIDRs, network)
	}
	return policy
}

// ProxySettings returns the proxy that valid settings describe, or nil if connections are direct.
func (e Egress) ProxySettings() *egress.Proxy {
	if e.Proxy == "" {
		return nil
	}
	return &egress.Proxy{URL: e.Proxy, NoProxy: e.bypassed(), ResolvesNames: e.ProxyResolvesNames}
}

// bypassed returns NoProxy with one domain, address or network in each entry.
func (e Egress) bypassed() []string {
	return slices.Collect(strings.FieldsSeq(strings.ReplaceAll(strings.Join(e.NoProxy, " "), ",", " ")))
}

func (e Egress) validateProxy(found *strictyaml.Problems) {
	if e.Proxy == "" {
		if len(e.bypassed()) > 0 || e.ProxyResolvesNames {
			found.Add("$.egress", "no_proxy and proxy_resolves_names require egress.proxy")
		}
		return
	}
	onlyURL := &egress.Proxy{URL: e.Proxy}
	if err := onlyURL.Validate(); err != nil {
		found.Add("$.egress.proxy", "%v", err)
	} else if err := e.ProxySettings().Validate(); err != nil {
		found.Add("$.egress.no_proxy", "%v", err)
	}
}

// validateProxyUsers checks that there is a proxy if a setting opts in to it.
func (c Config) validateProxyUsers(found *strictyaml.Problems) {
	if c.Egress.Proxy != "" {
		return
	}
	if c.Telemetry.UseProxy {
		found.Add("$.telemetry.use_proxy", "telemetry.use_proxy requires egress.proxy")
	}
	if c.HTTP != nil && c.HTTP.OIDC != nil && c.HTTP.OIDC.UseProxy {
		found.Add("$.http.oidc.use_proxy", "http.oidc.use_proxy requires egress.proxy")
	}
}

// parseNetwork parses a network, or an address as the network that contains only it.
func parseNetwork(written string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(written); err == nil && address.Zone() == "" {
		return address.Prefix(address.BitLen())
	}
	return netip.ParsePrefix(written)
}

func (e Egress) validate(found *strictyaml.Problems) {
	for i, written := range e.AllowCIDRs {
		path := strictyaml.Index("$.egress.allow_cidrs", i)
		network, err := parseNetwork(written)
		switch {
		case err != nil:
			found.Add(path, "%.80q must be an IP address or a network such as 10.0.0.0/8", written)
		case network.Addr().Is4In6():
			found.Add(path, "%.80q is IPv4-mapped; write it as IPv4", written)
		case network != network.Masked():
			found.Add(path, "%.80q has host bits set; the network is %s", written, network.Masked())
		}
	}
	if e.AllowHosts != nil && len(e.AllowHosts) == 0 {
		found.Add("$.egress.allow_hosts", "allow_hosts lists no host; list the allowed hosts, or remove the key to allow every host")
	}
	validateHosts("$.egress.allow_hosts", e.AllowHosts, found)
	validateHosts("$.egress.deny_hosts", e.DenyHosts, found)
	e.validateProxy(found)
}

// hostPattern matches a host name with an optional "*." prefix. Letters may be of any script (RFC 5890).
var hostPattern = lazyregexp.New(`^(\*\.)?[\pL\pN_]([\pL\pM\pN_-]*)(\.[\pL\pN_][\pL\pM\pN_-]*)*\.?$`)

func validateHosts(path string, hosts []string, found *strictyaml.Problems) {
	for i, written := range hosts {
		_, err := netip.ParseAddr(strings.Trim(written, "[]"))
		isAddress := err == nil
		isName := len(written) <= 255 && hostPattern.MatchString(written)
		if (!isAddress && !isName) || !egress.ValidHost(written) {
			found.Add(strictyaml.Index(path, i), `%.80q must be a host name, an IP address, or "*." and a domain, without scheme, port and path`, written)
		}
	}
}
