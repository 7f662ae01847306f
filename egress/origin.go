package egress

import (
	"net/url"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// origin is where a request goes (RFC 6454 section 4), in canonical form; two
// are the same where they are equal.
type origin struct {
	// scheme is http or https.
	scheme string
	host   host
	// port is never "".
	port string
}

// originOf reads the origin of a request's URL. It fails with
// [failure.EgressDenied] where the URL is not one that can be judged.
func originOf(target *url.URL) (origin, error) {
	to := origin{scheme: target.Scheme, port: hostname.Port(target)}
	switch to.scheme {
	case "http", "https":
	case "":
		return origin{}, denied(nil, "the URL has no scheme, such as https")
	default:
		return origin{}, denied(nil, "the URL has the scheme %q; only https and http are supported", to.scheme)
	}
	if target.User != nil {
		return origin{}, denied(nil, "the URL contains a user name or a password; use a credential instead")
	}
	var err error
	// An opaque part would be sent instead of what was judged.
	if to.host, err = hostname.Parse(target.Hostname()); err != nil || target.Opaque != "" {
		return origin{}, denied(err, "the URL has no valid host")
	}
	return to, nil
}

// String is the origin as a URL writes it, without a port that is its scheme's own.
func (o origin) String() string { return o.scheme + "://" + o.authority() }

// authority is host and port as a URL writes them.
func (o origin) authority() string { return o.host.Authority(o.scheme, o.port) }
