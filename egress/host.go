package egress

import (
	"net/netip"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// host is the host of a URL or a host rule. The name of a wildcard rule starts with a dot.
type host = hostname.Host

// plain returns an address without IPv4 mapping and zone.
func plain(address netip.Addr) netip.Addr { return hostname.FromAddr(address).Addr }

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return false
		}
	}
	return true
}
