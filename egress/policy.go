package egress

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
)

// Policy specifies the allowed destinations. The zero value allows every public host over
// https.
type Policy struct {
	// AllowCIDRs allows networks that are blocked by default, such as 10.0.0.0/8 or fd00::/8.
	// For a NAT64 or 6to4 address, the embedded IPv4 address must also be allowed.
	AllowCIDRs []netip.Prefix
	// AllowHTTP allows plain http to addresses that are otherwise allowed.
	AllowHTTP bool
	// AllowHosts, if not nil, lists the only allowed hosts, and must not be empty. An entry is a host name, an IP
	// address, or *.DOMAIN, which matches subdomains only. It does not unblock any address.
	AllowHosts []string
	// DenyHosts has the format of AllowHosts and overrides all other fields. An IP address
	// also blocks the names that resolve to it.
	DenyHosts []string
}

// rules is a validated [Policy], with its networks and host patterns parsed.
type rules struct {
	addresses *addressRules
	allowHTTP bool
	hosts     hostRules
	// fromFile is [Options.FromFile].
	fromFile bool
}

// newRules validates and parses a policy. setting is the policy's path in the configuration, such as "egress", for
// error messages.
func newRules(setting string, policy Policy, fromFile bool) (*rules, error) {
	addresses, err := newAddressRules(setting, policy.AllowCIDRs)
	if err != nil {
		return nil, err
	}
	hosts, err := newHostRules(setting, policy)
	if err != nil {
		return nil, err
	}
	return &rules{addresses: addresses, allowHTTP: policy.AllowHTTP, hosts: hosts, fromFile: fromFile}, nil
}

// inGo returns the part of an error message that names the fields of a setting, or "" if the user has set no field.
func (r *rules) inGo(fields string) string {
	if r.fromFile {
		return ""
	}
	return " (in Go, " + fields + ")"
}

// narrow returns r restricted by a tenant's policy.
func (r *rules) narrow(tenant string, policy Policy) (*rules, error) {
	setting := fmt.Sprintf("tenants.%s.egress", tenant)
	if len(policy.AllowCIDRs) > 0 || policy.AllowHTTP {
		return nil, invalid("%s may only narrow the policy: set allow_cidrs and allow_http in the top-level egress", setting)
	}
	hosts, err := newHostRules(setting, policy)
	if err != nil {
		return nil, err
	}
	narrowed := *r
	narrowed.hosts = r.hosts.narrow(hosts)
	return &narrowed, nil
}

func newHostRules(setting string, policy Policy) (hostRules, error) {
	denied, err := readPatterns(setting+".deny_hosts", policy.DenyHosts)
	if err != nil {
		return hostRules{}, err
	}
	if policy.AllowHosts != nil && len(policy.AllowHosts) == 0 {
		return hostRules{}, invalid("%s.allow_hosts lists no host; list the allowed hosts, or leave AllowHosts nil to allow every host", setting)
	}
	allowed, err := readPatterns(setting+".allow_hosts", policy.AllowHosts)
	if err != nil {
		return hostRules{}, err
	}
	read := hostRules{denied: setOf(denied)}
	if len(allowed) > 0 {
		read.allowed = setOf(allowed)
	}
	return read, nil
}

func readPatterns(setting string, texts []string) ([]host, error) {
	patterns := make([]host, len(texts))
	for i, text := range texts {
		pattern, err := patternOf(text)
		if err != nil {
			return nil, invalid(`%s contains %q, which is not a host name, an IP address or *.DOMAIN`, setting, text)
		}
		patterns[i] = pattern
	}
	return patterns, nil
}

// checkOrigin implements [checker].
func (r *rules) checkOrigin(destination origin) error {
	switch {
	case r.hosts.denied.matches(destination.host):
		return deniedHost(destination.host, nil, "the host %s is blocked by egress.deny_hosts (process or tenant)%s", destination.host, r.inGo("Egress.DenyHosts"))
	case r.hosts.allowed != nil && !r.hosts.allowed.matches(destination.host):
		return deniedHost(destination.host, nil, "the host %s is not listed in egress.allow_hosts (process or tenant)%s", destination.host, r.inGo("Egress.AllowHosts"))
	case destination.scheme == "http" && !r.allowHTTP:
		if networks := r.blockedLocalNetworks(destination.host); networks != "" {
			return deniedHost(destination.host, nil, "%s uses plain http and a local address; to allow both, set egress: {allow_http: true, allow_cidrs: [%s]}%s",
				destination, networks, r.inGo("Options.Egress.AllowHTTP and AllowCIDRs"))
		}
		return deniedHost(destination.host, nil, "%s uses plain http; use https or set egress.allow_http%s", destination, r.inGo("Options.Egress.AllowHTTP"))
	}
	if !destination.host.Addr.IsValid() {
		return nil
	}
	if reason := r.blockReason(destination.host.Addr); reason != "" {
		return deniedHost(destination.host, nil, "%s is %s", destination.host, reason)
	}
	return nil
}

// blockedLocalNetworks returns the YAML entries of allow_cidrs that a loopback or private host still needs, for an error
// message. It returns "" if the host needs none, or if only a DNS lookup would tell. It never suggests a metadata address.
func (r *rules) blockedLocalNetworks(target host) string {
	isBlocked := func(address netip.Addr) bool { return r.addresses.blockReason(address) != "" }
	if target.Name == "localhost" || strings.HasSuffix(target.Name, ".localhost") {
		if isBlocked(netip.AddrFrom4([4]byte{127, 0, 0, 1})) && isBlocked(netip.IPv6Loopback()) {
			return `"127.0.0.1/32", "::1/128"`
		}
		return ""
	}
	address := target.Addr
	isLocal := address.IsLoopback() || address.IsPrivate()
	if !isLocal || slices.Contains(metadata, address) || !isBlocked(address) {
		return ""
	}
	return strconv.Quote(netip.PrefixFrom(address, address.BitLen()).String())
}

// blockReason implements [checker].
func (r *rules) blockReason(address netip.Addr) string {
	if r.hosts.denied.matches(hostname.FromAddr(address)) {
		return deniedAddress
	}
	if reason := r.addresses.blockReason(address); reason != "" {
		return reason + r.inGo("Options.Egress.AllowCIDRs")
	}
	return ""
}

// deniedAddress is the blockReason for an address in DenyHosts.
const deniedAddress = "an address blocked by egress.deny_hosts"

func denied(cause error, format string, args ...any) error {
	return failure.New(failure.KindEgressDenied, fmt.Sprintf(format, args...), cause)
}

// deniedHost is like denied, for a message that names the setting which blocks a host. A model reads only that it is blocked.
func deniedHost(blocked host, cause error, format string, args ...any) error {
	message := fmt.Sprintf(format, args...)
	forModel := fmt.Sprintf("the host %s is blocked by the configuration", blocked)
	return failure.New(failure.KindEgressDenied, message, modeltext.Cause(message, forModel, cause))
}

func invalid(format string, args ...any) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf(format, args...), nil)
}
