package egress

import (
	"net/netip"
	"slices"

	"code.dny.dev/ssrf"
)

// addressRules decides which IP addresses a policy allows.
type addressRules struct{ guardian *ssrf.Guardian }

// newAddressRules returns rules that allow public addresses and the networks in allowed. setting is the policy's path
// in the configuration, such as "egress", for error messages.
func newAddressRules(setting string, allowed []netip.Prefix) (*addressRules, error) {
	var v4, v6 []netip.Prefix
	for _, network := range allowed {
		switch {
		case !network.IsValid():
			return nil, invalid("%s.allow_cidrs contains an invalid network", setting)
		case network.Addr().Is4In6():
			return nil, invalid("%s.allow_cidrs contains the IPv4-mapped network %s; write it as IPv4", setting, network)
		case network.Addr().Is4():
			v4 = append(v4, network)
		default:
			v6 = append(v6, network)
		}
	}
	var metadata4, metadata6 []netip.Prefix
	for _, address := range metadata {
		single := netip.PrefixFrom(address, address.BitLen())
		if address.Is4() {
			metadata4 = append(metadata4, single)
		} else {
			metadata6 = append(metadata6, single)
		}
	}
	return &addressRules{guardian: ssrf.New(
		ssrf.WithAnyPort(),
		ssrf.WithAllowedV4Prefixes(v4...), ssrf.WithAllowedV6Prefixes(v6...),
		ssrf.WithDeniedV4Prefixes(metadata4...), ssrf.WithDeniedV6Prefixes(metadata6...),
	)}, nil
}

// blockReason returns "" for an allowed address. Otherwise it returns a phrase that completes the sentence
// "ADDRESS is ...". The phrase describes the address and the setting that would allow it.
func (r *addressRules) blockReason(address netip.Addr) string {
	address = plain(address)
	if r.guardian.SafeAddr(address) != nil {
		return describeAddress(address) + allowAddressAdvice
	}
	inner, form := embedded(address)
	if inner.IsValid() && r.guardian.SafeAddr(inner) != nil {
		return form + " for " + inner.String() + ", " + describeAddress(inner) + allowAddressAdvice
	}
	return ""
}

// metadata lists the addresses of the cloud metadata services, which hand out a machine's secrets and are therefore
// blocked by default. Most are in networks that are blocked anyway, but Azure's 168.63.129.16 is public.
var metadata = []netip.Addr{
	netip.MustParseAddr("169.254.169.254"),
	netip.MustParseAddr("168.63.129.16"),
	netip.MustParseAddr("100.100.100.200"),
	netip.MustParseAddr("192.0.0.192"),
	netip.MustParseAddr("fd00:ec2::254"),
	netip.MustParseAddr("fd20:ce::254"),
}

var (
	carrierGradeNAT = netip.MustParsePrefix("100.64.0.0/10") // RFC 6598
	sixToFour       = netip.MustParsePrefix("2002::/16")     // RFC 3056
)

// embedded returns the IPv4 address inside a NAT64 or 6to4 address, and a phrase for error messages, such as "a NAT64
// address". For any other address it returns zero values.
func embedded(address netip.Addr) (inner netip.Addr, form string) {
	bytes := address.As16()
	switch {
	case ssrf.IPv6NAT64Prefix.Contains(address):
		return netip.AddrFrom4([4]byte(bytes[12:16])), "a NAT64 address"
	case sixToFour.Contains(address):
		return netip.AddrFrom4([4]byte(bytes[2:6])), "a 6to4 address"
	}
	return netip.Addr{}, ""
}

// describeAddress returns a phrase for an error message about a blocked address, such as "a loopback address". It plays
// no part in deciding what is blocked.
func describeAddress(address netip.Addr) string {
	switch _, form := embedded(address); {
	case slices.Contains(metadata, address):
		return "a cloud metadata address"
	case form != "":
		return form
	case address.IsLoopback():
		return "a loopback address"
	case address.IsPrivate():
		return "a private address"
	case address.IsLinkLocalUnicast():
		return "a link-local address"
	case address.IsMulticast():
		return "a multicast address"
	case address.IsUnspecified():
		return "the unspecified address"
	case carrierGradeNAT.Contains(address):
		return "a carrier-grade NAT address"
	}
	return "a special-purpose address"
}

const allowAddressAdvice = "; to allow it, add it to egress.allow_cidrs"
