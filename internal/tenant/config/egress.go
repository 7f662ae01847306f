package config

import (
	"net/netip"
	"strings"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// writtenEgress is the file form of [Egress].
type writtenEgress struct {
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

func (e writtenEgress) proxy(found *strictyaml.Problems) *egress.Proxy {
	bypass := strings.Fields(strings.ReplaceAll(strings.Join(e.NoProxy, " "), ",", " "))
	if e.Proxy == "" {
		if len(bypass) > 0 || e.ProxyResolvesNames {
			found.Add("$.egress", "no_proxy and proxy_resolves_names require egress.proxy")
		}
		return nil
	}
	proxy := &egress.Proxy{URL: e.Proxy, ResolvesNames: e.ProxyResolvesNames}
	if err := proxy.Validate(); err != nil {
		found.Add("$.egress.proxy", "%v", err)
		return nil
	}
	proxy.NoProxy = bypass
	if err := proxy.Validate(); err != nil {
		found.Add("$.egress.no_proxy", "%v", err)
	}
	return proxy
}

// validateProxyUsers checks that there is a proxy if a setting opts in to it.
func (w written) validateProxyUsers(found *strictyaml.Problems) {
	if w.Egress.Proxy != "" {
		return
	}
	if w.Telemetry.UseProxy {
		found.Add("$.telemetry.use_proxy", "telemetry.use_proxy requires egress.proxy")
	}
	if w.HTTP != nil && w.HTTP.OIDC != nil && w.HTTP.OIDC.UseProxy {
		found.Add("$.http.oidc.use_proxy", "http.oidc.use_proxy requires egress.proxy")
	}
}

func (e writtenEgress) read(found *strictyaml.Problems) Egress {
	read := Egress{AllowHTTP: e.AllowHTTP, AllowHosts: e.AllowHosts, DenyHosts: e.DenyHosts}
	for i, written := range e.AllowCIDRs {
		path := strictyaml.Index("$.egress.allow_cidrs", i)
		network, err := netip.ParsePrefix(written)
		if address, bad := netip.ParseAddr(written); bad == nil && address.Zone() == "" {
			network, err = address.Prefix(address.BitLen())
		}
		switch {
		case err != nil:
			found.Add(path, "%.80q must be an IP address or a network such as 10.0.0.0/8", written)
		case network.Addr().Is4In6():
			found.Add(path, "%.80q is IPv4-mapped; write it as IPv4", written)
		case network != network.Masked():
			found.Add(path, "%.80q has host bits set; the network is %s", written, network.Masked())
		}
		read.AllowCIDRs = append(read.AllowCIDRs, network)
	}
	if e.AllowHosts != nil && len(e.AllowHosts) == 0 {
		found.Add("$.egress.allow_hosts", "allow_hosts lists no host; list the allowed hosts, or remove the key to allow every host")
	}
	validateHosts("$.egress.allow_hosts", e.AllowHosts, found)
	validateHosts("$.egress.deny_hosts", e.DenyHosts, found)
	return read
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
